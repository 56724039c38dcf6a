// Package jaas reads the texts with which Java programs configure logins: the value of
// sasl.jaas.config, and JAAS files. It reads them exactly as Kafka and Java do, so that a password
// with a special character is the same for both. Its errors do not quote the text, which has
// passwords.
package jaas

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// Module is a login module with its options.
type Module struct {
	Class   string // with its package
	Options map[string]string
	// Unresolved says that an option refers to a system property, which has no value here. Such a module must not be
	// used, but the other sections of its file can.
	Unresolved error
}

// Name returns the class without its package.
func (m *Module) Name() string { return m.Class[strings.LastIndexByte(m.Class, '.')+1:] }

// Parse reads the value of sasl.jaas.config:
//
//	org.apache.kafka.common.security.plain.PlainLoginModule required
//	  username="broker" password="secret" user_broker="secret" user_alice='other';
func Parse(text string) ([]Module, error) {
	p := newParser(text, "-_$")
	p.singleQuotes = true
	var modules []Module
	for p.current.kind != endToken {
		module, err := p.module()
		if err != nil {
			return nil, err
		}
		modules = append(modules, module)
	}
	if len(modules) == 0 {
		return nil, errors.New("there is no login module")
	}
	return modules, nil
}

// ParseFile reads a JAAS file, which has sections with modules:
//
//	Server {
//	  org.apache.zookeeper.server.auth.DigestLoginModule required
//	  user_alice="secret";
//	};
func ParseFile(text string) (map[string][]Module, error) {
	p := newParser(strings.TrimPrefix(text, "\ufeff"), "-_$*") // Java would read the byte order mark as a letter
	p.references = true
	sections := map[string][]Module{}
	for p.current.kind != endToken {
		if p.current.kind == '#' {
			return nil, fmt.Errorf("line %d: # begins no comment in a JAAS file; write //", p.current.line)
		}
		name := p.current.text
		p.advance()
		if err := p.expect('{', "the name of a section"); err != nil {
			return nil, err
		}
		modules := []Module{}
		for p.current.kind != '}' {
			module, err := p.module()
			if err != nil {
				return nil, err
			}
			modules = append(modules, module)
		}
		p.advance()
		if err := p.expect(';', "the } of section "+name); err != nil {
			return nil, err
		}
		if sections[name] != nil {
			return nil, fmt.Errorf("the section %s is there twice", name)
		}
		sections[name] = modules
	}
	return sections, nil
}

type parser struct {
	tokens       tokenizer
	current      token
	singleQuotes bool // they are allowed
	references   bool // values can refer to system properties
}

func newParser(text, letters string) *parser {
	p := &parser{tokens: tokenizer{text: []rune(text), letters: letters, line: 1}}
	p.advance()
	return p
}

func (p *parser) advance() { p.current = p.tokens.next() }

// word returns a word or a text in quotes.
func (p *parser) word(what string) (string, error) {
	if p.current.kind != wordToken && (p.current.kind != singleToken || !p.singleQuotes) {
		return "", fmt.Errorf("line %d: there is no %s; texts with other characters than letters need double quotes", p.current.line, what)
	}
	text := p.current.text
	p.advance()
	return text, nil
}

func (p *parser) expect(kind rune, after string) error {
	if p.current.kind != kind {
		return fmt.Errorf("line %d: there is no %c after %s", p.current.line, kind, after)
	}
	p.advance()
	return nil
}

func (p *parser) module() (Module, error) {
	m := Module{Options: map[string]string{}}
	var err error
	if m.Class, err = p.word("login module"); err != nil {
		return m, err
	}
	flag, err := p.word("flag after the login module")
	if err != nil {
		return m, err
	}
	switch strings.ToLower(flag) {
	case "required", "requisite", "sufficient", "optional":
	default:
		return m, fmt.Errorf("line %d: the login module is not followed by required, requisite, sufficient or optional", p.current.line)
	}
	for previous := "the flag"; p.current.kind != ';'; {
		key, err := p.word("option, or semicolon, after " + previous)
		if err != nil {
			return m, err
		}
		if err := p.expect('=', "an option that follows "+previous); err != nil {
			return m, err
		}
		previous = key
		value, err := p.word("value of " + key)
		if isCurly(value) {
			return m, fmt.Errorf("line %d: the value of %s has typographic quotes; write \"", p.current.line, key)
		}
		if err != nil {
			return m, err
		}
		if p.references {
			if value, err = expand(key, value); err != nil {
				m.Unresolved = err
			}
		}
		m.Options[key] = value
	}
	p.advance()
	return m, nil
}

// isCurly reports whether a text begins with a quote that a word processor has changed. Properties files are
// read in ISO 8859-1, where such a quote is three characters, of which one is a letter.
func isCurly(text string) bool {
	return strings.IndexAny(text, "\u201c\u201d\u201e\u2018\u2019") == 0 || text == "\u00e2"
}

// reference is a system property of Java, ${NAME}. ${{NAME}} is no reference, and neither is one that
// does not end.
var reference = regexp.MustCompile(`(?s)\$\{\{(?:.*?\}\}|.*)|\$\{[^}]*(?:\}|$)`)

// expand replaces the references in the value of an option. Only ${/} has a value here.
func expand(option, value string) (expanded string, err error) {
	expanded = reference.ReplaceAllStringFunc(value, func(text string) string {
		if text == "${/}" {
			return "/"
		}
		if !strings.HasPrefix(text, "${{") && strings.HasSuffix(text, "}") {
			err = fmt.Errorf("the option %s refers to a system property of Java with ${…}, which does not exist here", option)
		}
		return text
	})
	return expanded, err
}
