package pages

import (
	"fmt"
	"regexp"
	"strings"
)

// varying matches what differs between two runs: ids, and numbers with their units. A lone 0 does not vary, because it
// says that nothing is lost or behind.
var varying = regexp.MustCompile(`[\w-]{22}|\d+(\.\d+)* (m?s|[KM]?i?B)\b|\d+(\.\d+)*|…`)

// pattern returns an extended regular expression for a line whose white space is squeezed. "…" stands for any text.
func pattern(shown string) string {
	text := strings.Join(strings.Fields(shown), " ")
	var p strings.Builder
	end := 0
	for _, at := range varying.FindAllStringIndex(text, -1) {
		p.WriteString(regexp.QuoteMeta(text[end:at[0]]))
		switch found := text[at[0]:at[1]]; {
		case found == "…":
			p.WriteString(".*")
		case found == "0":
			p.WriteString("0")
		case strings.Contains(found, " "):
			p.WriteString("[0-9.]+ [A-Za-z]+")
		case len(found) == 22:
			p.WriteString("[A-Za-z0-9_-]+")
		default:
			p.WriteString("[0-9.]+")
		}
		end = at[1]
	}
	p.WriteString(regexp.QuoteMeta(text[end:]))
	return strings.ReplaceAll(p.String(), " ", " ?") // numbers are padded to their columns
}

// expect returns a step that runs commands, and fails unless they print each line that a page shows. The order of lines
// can vary, as the controller does in a list of brokers. The exit status does not count: that of doctor is 1 when it has
// something to show.
func expect(commands, shown string) string {
	var step strings.Builder
	step.WriteString("{\n" + commands + `} >"$TMPDIR/printed" 2>&1 || true
cat "$TMPDIR/printed"
squeezed=$(tr -s ' \n' ' ' <"$TMPDIR/printed")
`)
	for line := range strings.Lines(shown) {
		fmt.Fprintf(&step, "grep -qE -- %s <<<\"$squeezed\" || { echo 'The output lacks this line of the page:' %s; exit 1; }\n",
			quoted(pattern(line)), quoted(line))
	}
	return step.String()
}

func quoted(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
