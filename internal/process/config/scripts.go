package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"syscall"
)

// ZooKeeper's zkEnv.sh runs two shell scripts in the folder of zoo.cfg, which can set the options of the JVM. Debian's
// package has two others. They are not run here. Each assignment in them counts, whatever the conditions around it.

const (
	shellCommand = `\$\((?:[^()]|\([^()]*\))*\)|` + "`[^`]*`"
	shellPiece   = `"(?:\$\{[^}]*\}|` + shellCommand + `|\\.|[^"\\])*"|'[^']*'|(?:\$\{[^}]*\}|` + shellCommand + `|\\.|[^\s;"'\\])+`
	shellWord    = `((?:` + shellPiece + `)*)`
)

var (
	// A comment, an assignment (groups 1 to 3), the begin or end of a condition (4), or the command that reads a script (5).
	shellStatement = regexp.MustCompile(`(?ms)(?:^|\s)#[^\n]*|\b([A-Za-z_]\w*)(\+?)=` + shellWord +
		`|(?:^|[;&|{]|\b(?:then|else|do)\s)[ \t]*(?:(if|case|fi|esac)(?:[ \t]|\b$)|(?:\.|source)[ \t]+` + shellWord + `)`)
	shellPieces  = regexp.MustCompile(`(?s)` + shellPiece)
	shellCat     = regexp.MustCompile("(?:\\$\\(|`)\\s*(?:cat\\s|<)\\s*([^\\s()`]+)\\s*[)`]")
	shellEscapes = strings.NewReplacer("\\\n", "", `\"`, `"`, `\\`, `\`, `\ `, " ")
)

// shell holds the variables that scripts have assigned.
type shell struct {
	dir         string
	read        func(path string) ([]byte, error)
	environment func(name string) string
	assigned    map[string]string
	running     []string // the scripts that have not ended
	conditions  int      // around the present statement
}

// AfterMemberScripts returns the variables as they are after the scripts in a folder.
func AfterMemberScripts(dir string, read func(path string) ([]byte, error), environment func(string) string) (func(string) string, error) {
	s := &shell{dir: dir, read: read, environment: environment, assigned: map[string]string{"ZOOCFGDIR": dir}}
	scripts := []string{dir + "/zookeeper-env.sh", dir + "/java.env"}
	debian, err := s.run(dir + "/environment")
	if debian {
		scripts = slices.Insert(scripts, 0, "/etc/default/zookeeper")
	}
	for _, script := range scripts {
		if err == nil {
			_, err = s.run(script)
		}
	}
	if debian { // only Debian's start script uses this variable
		s.assigned["SERVER_JVMFLAGS"] = s.assigned["JAVA_OPTS"] + " " + s.variable("SERVER_JVMFLAGS")
	}
	return s.variable, err
}

func (s *shell) variable(name string) string {
	if value, found := s.assigned[name]; found {
		return value
	}
	return s.environment(name)
}

// run takes the assignments of a script, and of those that it reads. It reports whether the script exists.
func (s *shell) run(script string) (exists bool, err error) {
	text, err := s.read(script)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EISDIR) {
		return false, nil
	}
	if err != nil || slices.Contains(s.running, script) {
		return true, err
	}
	s.running = append(s.running, script)
	defer func() { s.running = s.running[:len(s.running)-1] }()
	for _, found := range shellStatement.FindAllStringSubmatch(strings.ReplaceAll(string(text), "\r\n", "\n"), -1) {
		switch {
		case found[1] != "":
			err = s.assign(script, found[1], found[2] == "+", s.value(found[3]))
		case found[4] == "if" || found[4] == "case":
			s.conditions++
		case found[4] != "":
			s.conditions = max(s.conditions-1, 0)
		case found[5] != "":
			err = s.source(s.value(found[5]))
		}
		if err != nil {
			return true, err
		}
	}
	return true, nil
}

// source runs a script that another one names. Its folder is often the output of a command, such as dirname.
func (s *shell) source(script string) error {
	exists, err := s.run(path.Clean(script))
	if !exists {
		_, err = s.run(path.Join(s.dir, path.Base(script)))
	}
	return err
}

// assign sets a variable. It returns an error if the value of a setting depends on a condition.
func (s *shell) assign(script, name string, appends bool, value string) error {
	old := s.variable(name)
	if appends {
		value = old + value
	}
	s.assigned[name] = value
	if s.conditions == 0 || name == "CLIENT_JVMFLAGS" {
		return nil
	}
	options := func(text string) map[string]string {
		return jvmOptions([]string{name}, func(string) string { return text })
	}
	before, after := options(old), options(value)
	for _, option := range sortedKeys(before) {
		if now, kept := after[option]; !kept || now != before[option] {
			return fmt.Errorf("configuration %s: -D%s in %s depends on a condition, and the script is not run: "+
				"keep only the assignment that applies", script, option, name)
		}
	}
	return nil
}

// value removes the quotes of a word, and replaces $NAME, ${NAME}, ${NAME:-DEFAULT} and $(cat FILE).
func (s *shell) value(word string) string {
	var expand func(reference string) string
	expand = func(reference string) string {
		name, fallback, _ := strings.Cut(reference, "-")
		return cmp.Or(s.variable(strings.TrimSuffix(name, ":")), os.Expand(strings.Trim(fallback, `"`), expand))
	}
	return shellPieces.ReplaceAllStringFunc(word, func(piece string) string {
		if piece[0] == '\'' {
			return piece[1 : len(piece)-1]
		}
		if piece[0] == '"' {
			piece = piece[1 : len(piece)-1]
		}
		return shellCat.ReplaceAllStringFunc(os.Expand(shellEscapes.Replace(piece), expand), func(command string) string {
			content, _ := s.read(strings.Trim(shellCat.FindStringSubmatch(command)[1], `"'`)) // a shell continues, too
			return strings.TrimRight(string(content), "\r\n")
		})
	})
}
