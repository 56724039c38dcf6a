// Package pages makes shell scripts of the documents, so that tests run every command as a reader types
// it. Blocks of the language sh are commands. Comments, which readers do not see, say the rest:
//
//	<!-- file: NAME -->       the next block is this file; all files are there before the first command
//	<!-- on: MACHINES -->     the next block runs on these machines, at the same time
//	<!-- until: TEXT -->      the next block is repeated until it prints this, whatever its exit status
//	<!-- run: COMMANDS -->    what happens between two blocks
//	<!-- not run: REASON -->  the next block is left out
//	<!-- output -->           the next block is a part of what the commands before it print; see pattern
package pages

import (
	"fmt"
	"regexp"
	"strings"
)

// Script is a page as a shell script.
type Script struct {
	Files   map[string]string
	Steps   []string // of bash, in order
	Skipped []string // the reasons
	Outputs int      // how many the steps compare
}

var comment = regexp.MustCompile(`(?s)^<!-- (file|on|until|run|not run|output)(?:: (.*?))? -->$`)

// Read reads the Markdown text of a page.
func Read(text string) (*Script, error) { return parse(text, false) }

// ReadOutputs reads a page whose commands are examples, and no procedure. The steps are its "run" comments, and the
// blocks whose output it shows.
func ReadOutputs(text string) (*Script, error) { return parse(text, true) }

func parse(text string, onlyOutputs bool) (*Script, error) {
	s := &Script{Files: map[string]string{}}
	var commands string // the last block
	lines := strings.Split(text, "\n")
	var kind, detail string // of the comment before a block
	for i := 0; i < len(lines); i++ {
		line := strings.TrimSpace(lines[i])
		if strings.HasPrefix(line, "<!-- ") {
			for !strings.HasSuffix(line, "-->") && i+1 < len(lines) {
				i++
				line += "\n" + strings.TrimSpace(lines[i])
			}
			if match := comment.FindStringSubmatch(line); match != nil && match[1] == "run" {
				s.Steps, commands = append(s.Steps, match[2]), ""
			} else if match != nil {
				kind, detail = match[1], match[2]
			}
			continue
		}
		if !onlyOutputs && strings.HasPrefix(lines[i], "    ") && i > 0 && lines[i-1] == "" {
			return nil, fmt.Errorf("line %d: write a block of code with ```sh, or with the name of another language", i+1)
		}
		language, fenced := strings.CutPrefix(line, "```")
		if !fenced {
			continue
		}
		indent := lines[i][:strings.Index(lines[i], "```")]
		var block strings.Builder
		for i++; i < len(lines) && strings.TrimSpace(lines[i]) != "```"; i++ {
			block.WriteString(strings.TrimPrefix(lines[i], indent) + "\n")
		}
		switch {
		case kind == "output" && commands == "":
			return nil, fmt.Errorf("line %d: an output must follow a block of ```sh without a comment of its own", i+1)
		case kind == "output":
			if !onlyOutputs {
				s.Steps = s.Steps[:len(s.Steps)-1]
			}
			s.Steps = append(s.Steps, expect(commands, block.String()))
			s.Outputs++
		case !onlyOutputs:
			s.add(language, block.String(), kind, detail)
		}
		if commands = ""; language == "sh" && kind == "" {
			commands = block.String()
		}
		kind, detail = "", ""
	}
	return s, nil
}

func (s *Script) add(language, block, kind, detail string) {
	switch {
	case kind == "file":
		s.Files[detail] = block
	case kind == "not run":
		s.Skipped = append(s.Skipped, detail)
	case language != "sh":
	case kind == "on":
		s.Steps = append(s.Steps, "on "+detail+" <<'END OF BLOCK'\n"+block+"END OF BLOCK")
	case kind == "until":
		s.Steps = append(s.Steps, "until_printed '"+detail+"' <<'END OF BLOCK'\n"+block+"END OF BLOCK")
	default:
		s.Steps = append(s.Steps, block)
	}
}
