package jaas

import "strings"

// The kinds of tokens. Any other kind is a character that stands for itself, such as ';'.
const (
	endToken    rune = -1
	wordToken   rune = -2 // also a text in double quotes
	singleToken rune = -3 // a text in single quotes
	numberToken rune = -4
)

type token struct {
	kind rune
	text string
	line int
}

// tokenizer splits a text as Java's StreamTokenizer does in its default state, with comments as in
// Java and with further letters.
type tokenizer struct {
	text    []rune
	letters string
	line    int
}

// peek returns the next character, or -1 at the end.
func (t *tokenizer) peek() rune {
	if len(t.text) == 0 {
		return endToken
	}
	return t.text[0]
}

func (t *tokenizer) read() rune {
	c := t.peek()
	if c == '\n' {
		t.line++
	}
	if c != endToken {
		t.text = t.text[1:]
	}
	return c
}

func (t *tokenizer) isWord(c rune) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || c >= 160 || startsNumber(c) || c > 0 && strings.ContainsRune(t.letters, c)
}

func startsNumber(c rune) bool { return '0' <= c && c <= '9' || c == '.' || c == '-' }

func (t *tokenizer) next() token {
	for c := t.peek(); ; c = t.peek() {
		switch {
		case c == endToken:
			return token{kind: endToken, line: t.line}
		case c <= ' ':
			t.read()
		case c == '/':
			t.skipComment()
		case startsNumber(c):
			return t.number()
		case t.isWord(c):
			return t.word()
		case c == '"' || c == '\'':
			return t.quoted()
		default:
			return token{kind: t.read(), line: t.line}
		}
	}
}

// skipComment skips a comment. A single slash begins one, too, which ends after its second character
// at the earliest.
func (t *tokenizer) skipComment() {
	t.read()
	if t.read() != '*' {
		for c := t.peek(); c != '\n' && c != '\r' && c != endToken; c = t.peek() {
			t.read()
		}
		return
	}
	for previous := rune(0); ; {
		c := t.read()
		if c == '/' && previous == '*' {
			return
		}
		if c == '\r' {
			if c = t.read(); c == '\n' {
				c = t.read()
			}
		} else if c == '\n' {
			c = t.read()
		}
		if c == endToken {
			return
		}
		previous = c
	}
}

func (t *tokenizer) number() token {
	line, first := t.line, t.read()
	if c := t.peek(); first == '-' && c != '.' && (c < '0' || c > '9') {
		return token{kind: first, line: line}
	}
	for dotted := first == '.'; ; t.read() {
		c := t.peek()
		if (c < '0' || c > '9') && (c != '.' || dotted) {
			return token{kind: numberToken, line: line}
		}
		dotted = dotted || c == '.'
	}
}

func (t *tokenizer) word() token {
	var word strings.Builder
	line := t.line
	for t.isWord(t.peek()) {
		word.WriteRune(t.read())
	}
	return token{wordToken, word.String(), line}
}

// quoted reads a text in quotes, which ends at the end of the line at the latest.
func (t *tokenizer) quoted() token {
	var text strings.Builder
	line, quote := t.line, t.read()
	for c := t.peek(); c != quote && c != '\n' && c != '\r' && c != endToken; c = t.peek() {
		if t.read() == '\\' {
			c = t.escaped()
		}
		text.WriteRune(c)
	}
	if t.peek() == quote {
		t.read()
	}
	kind := wordToken
	if quote == '\'' {
		kind = singleToken
	}
	return token{kind, text.String(), line}
}

var escapes = map[rune]rune{'a': 7, 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t', 'v': '\v'}

// escaped reads what follows a backslash: a letter, an octal number up to 377, or a character that
// means itself.
func (t *tokenizer) escaped() rune {
	c := t.read()
	if meaning, found := escapes[c]; found {
		return meaning
	}
	if c < '0' || c > '7' {
		return c
	}
	digits := 2
	if c <= '3' {
		digits = 3
	}
	value := c - '0'
	for range digits - 1 {
		if d := t.peek(); d < '0' || d > '7' {
			break
		}
		value = value<<3 + t.read() - '0'
	}
	return value
}
