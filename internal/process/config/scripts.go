package config

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"regexp"
	"strings"
)

// ZooKeeper's zkEnv.sh runs two shell scripts in the folder of zoo.cfg, which can set the options of the JVM. They are
// not run here. Each assignment in them counts, whatever the conditions around it.

const shellPiece = `"(?:\$\{[^}]*\}|\\.|[^"\\])*"|'[^']*'|(?:\$\{[^}]*\}|\\.|[^\s;"'\\])+`

var (
	shellAssignment = regexp.MustCompile(`(?ms)(?:^|\s)#[^\n]*|\b([A-Za-z_]\w*)(\+?)=((?:` + shellPiece + `)*)`) // or a comment
	shellPieces     = regexp.MustCompile(`(?s)` + shellPiece)
	shellEscapes    = strings.NewReplacer("\\\n", "", `\"`, `"`, `\\`, `\`, `\ `, " ")
)

// AfterMemberScripts returns the variables as they are after the scripts in a folder.
func AfterMemberScripts(dir string, read func(path string) ([]byte, error), environment func(string) string) (func(string) string, error) {
	assigned := map[string]string{"ZOOCFGDIR": dir}
	variable := func(name string) string {
		if value, found := assigned[name]; found {
			return value
		}
		return environment(name)
	}
	for _, name := range []string{"zookeeper-env.sh", "java.env"} {
		script, err := read(dir + "/" + name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for _, found := range shellAssignment.FindAllStringSubmatch(strings.ReplaceAll(string(script), "\r\n", "\n"), -1) {
			value := shellValue(found[3], variable)
			if found[2] == "+" {
				value = variable(found[1]) + value
			}
			assigned[found[1]] = value
		}
	}
	return variable, nil
}

// shellValue removes the quotes of a word, and replaces $NAME, ${NAME} and ${NAME:-DEFAULT}.
func shellValue(word string, variable func(string) string) string {
	var expand func(reference string) string
	expand = func(reference string) string {
		name, fallback, _ := strings.Cut(reference, "-")
		return cmp.Or(variable(strings.TrimSuffix(name, ":")), os.Expand(strings.Trim(fallback, `"`), expand))
	}
	return shellPieces.ReplaceAllStringFunc(word, func(piece string) string {
		if piece[0] == '\'' {
			return piece[1 : len(piece)-1]
		}
		if piece[0] == '"' {
			piece = piece[1 : len(piece)-1]
		}
		return os.Expand(shellEscapes.Replace(piece), expand)
	})
}
