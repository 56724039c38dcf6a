package console

import "github.com/aymanbagabas/go-udiff/lcs"

// changedLine is a line of a difference.
type changedLine struct {
	Sign string // "-" if it was removed, "+" if it was added, otherwise " "
	Text string
}

// linesAround is how many unchanged lines a difference shows before and after a change.
const linesAround = 4

// difference returns the changes from one text to another, in groups of neighbours. Its search is bounded: with very
// many changes, it also shows unchanged lines as removed and added.
func difference(before, after []string) (groups [][]changedLine) {
	var group []changedLine
	add := func(sign string, lines []string) {
		for _, line := range lines {
			group = append(group, changedLine{sign, line})
		}
	}
	shown := 0 // the lines of before up to here are in a group, or left out
	finish := func() {
		add(" ", before[shown:min(shown+linesAround, len(before))])
		groups, group = append(groups, group), nil
	}
	for _, change := range lcs.DiffLines(before, after) {
		if group != nil && change.Start-shown > 2*linesAround {
			finish()
		}
		if group == nil {
			shown = max(change.Start-linesAround, 0)
		}
		add(" ", before[shown:change.Start])
		add("-", before[change.Start:change.End])
		add("+", after[change.ReplStart:change.ReplEnd])
		shown = change.End
	}
	if group != nil {
		finish()
	}
	return groups
}
