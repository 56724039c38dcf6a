package kerberos

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// A profile is the content of krb5.conf and of the files that it includes (krb5.conf(5)):
//
//	includedir /etc/krb5.conf.d/
//	[realms]
//	EXAMPLE.COM = {
//	  kdc = kerberos.example.com
//	  auth_to_local_names = {
//	    alice = al
//	  }
//	}
//
// It has the values of each relation by the names of its section and blocks, such as
// "realms\x00EXAMPLE.COM\x00kdc", and the names of the realms in their order.
type profile struct {
	values map[string][]string
	realms []string
}

const separator = "\x00"

func pathOf(names ...string) string { return strings.Join(names, separator) }

// first returns the value of a relation in [libdefaults], or "". The first one counts, as in Java 17 and MIT Kerberos.
func (p *profile) first(name string) string {
	values := p.values[pathOf("libdefaults", name)]
	if len(values) == 0 {
		return ""
	}
	return values[0]
}

// includable are the names of files that includedir reads.
var includable = regexp.MustCompile(`^(?:[\w-]+|[^.].*\.conf)$`)

// read adds the content of a file. A file can end within a section, but not within a block.
func (p *profile) read(path string, depth int) error {
	if depth > 9 {
		return fmt.Errorf("%s: files include each other", path)
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var blocks []string // the section, and the blocks around the current line
	pending := ""       // a name whose { is in the next line
	number := 0
	for line := range strings.Lines(strings.TrimPrefix(string(content), "\ufeff")) {
		number++
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' || line[0] == ';' {
			continue
		}
		wrong := func(what string) error { return fmt.Errorf("%s, line %d: %s", path, number, what) }
		directive, argument, _ := strings.Cut(line, " ")
		name, value, isRelation := strings.Cut(line, "=")
		name, value = strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(name), "*")), valueOf(value)
		if isRelation && name == directive { // such as "module = ..." in [plugins], which SSSD writes
			directive = ""
		}
		switch {
		case directive == "include":
			err = p.read(strings.TrimSpace(argument), depth+1)
		case directive == "includedir":
			err = p.readDir(strings.TrimSpace(argument), depth+1)
		case directive == "module":
			err = wrong("modules are not supported; write their settings into the file")
		case line[0] == '[':
			if len(blocks) > 1 {
				return wrong("a } is missing before this section")
			}
			section, _, _ := strings.Cut(line[1:], "]")
			blocks = []string{strings.ToLower(strings.TrimSpace(section))}
		case line[0] == '}':
			if len(blocks) < 2 {
				return wrong("there is no { for this }")
			}
			blocks = blocks[:len(blocks)-1]
		case line == "{" && pending != "":
			blocks = append(blocks, pending)
			p.addRealm(blocks)
		case !isRelation || len(blocks) == 0:
			err = wrong("it is not of the form name = value in a [section]")
		case value == "{":
			blocks = append(blocks, name)
			p.addRealm(blocks)
		case strings.HasPrefix(value, "{"):
			err = wrong("a line has to end after {")
		case value != "":
			key := pathOf(append(blocks[:len(blocks):len(blocks)], name)...)
			p.values[key] = append(p.values[key], value)
		}
		if err != nil {
			return err
		}
		if pending = ""; isRelation && value == "" {
			pending = name
		}
	}
	if len(blocks) > 1 {
		return fmt.Errorf("%s: a } is missing at the end", path)
	}
	return nil
}

func (p *profile) addRealm(blocks []string) {
	if len(blocks) == 2 && blocks[0] == "realms" {
		p.realms = append(p.realms, blocks[1])
	}
}

// readDir adds the files in a directory. One that does not exist is empty: packages remove theirs.
func (p *profile) readDir(dir string, depth int) error {
	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, file := range files {
		if includable.MatchString(file.Name()) && !file.IsDir() {
			if err := p.read(filepath.Join(dir, file.Name()), depth); err != nil {
				return err
			}
		}
	}
	return nil
}

var comment = regexp.MustCompile(`\s[#;].*$`)

// valueOf returns a value without quotes, and without a comment after it.
func valueOf(text string) string {
	text = strings.TrimSpace(text)
	if quoted, found := strings.CutPrefix(text, `"`); found {
		quoted, _, _ = strings.Cut(quoted, `"`)
		return quoted
	}
	return strings.TrimSpace(comment.ReplaceAllString(" "+text, ""))
}
