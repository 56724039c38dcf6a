package console

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// content is data of a client, as a person reads it.
type content struct {
	Kind string // none, empty, text, JSON or binary
	Text string
	Size int // in bytes, of the whole data
	Cut  bool
	// Schema says with which schema the data were decoded, or why they were not.
	Schema string
}

// newContent lays out JSON, and shows binary data as hexadecimal numbers. size is that of the whole data, of which
// the beginning is given.
func newContent(data []byte, size int) content {
	c := content{Size: size, Cut: len(data) < size}
	switch {
	case data == nil:
		c.Kind = "none"
	case len(data) == 0:
		c.Kind = "empty"
	case !isText(data, c.Cut):
		c.Kind, c.Text = "binary", hex.Dump(data[:min(len(data), hexMax)])
		c.Cut = c.Cut || len(data) > hexMax
	default:
		c.Kind, c.Text = "text", visibleText(string(data))
		var laidOut bytes.Buffer
		if (data[0] == '{' || data[0] == '[') && isShallow(data, 16) && json.Indent(&laidOut, data, "", "  ") == nil {
			c.Kind, c.Text = "JSON", visibleText(laidOut.String())
		}
	}
	return c
}

// isShallow reports whether JSON can be laid out. The indentation grows with the square of the depth, so a megabyte
// of brackets would need gigabytes.
func isShallow(data []byte, depthMax int) bool {
	depth, quoted := 0, false
	for i := 0; i < len(data) && depth <= depthMax; i++ {
		switch c := data[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			depth++
		case c == '}' || c == ']':
			depth--
		}
	}
	return depth <= depthMax
}

// Brief is the content in one line.
func (c content) Brief() string {
	if c.Kind == "none" {
		return ""
	}
	if c.Kind == "binary" || c.Kind == "empty" {
		return "(" + c.Kind + ", " + bytesText(int64(c.Size)) + ")"
	}
	brief := strings.Join(strings.Fields(c.Text), " ")
	if len(brief) > briefMax {
		brief = strings.ToValidUTF8(brief[:briefMax], "") + "…"
	}
	return brief
}

const briefMax = 300

const hexMax = 4 << 10

// isText reports whether data are readable UTF-8. If they are cut off, their last character may be incomplete.
func isText(data []byte, cut bool) bool {
	for len(data) > 0 {
		r, size := utf8.DecodeRune(data)
		if r == utf8.RuneError && size < 2 {
			return cut && len(data) < utf8.UTFMax && !utf8.FullRune(data)
		}
		if unicode.IsControl(r) && !strings.ContainsRune("\n\r\t", r) {
			return false
		}
		data = data[size:]
	}
	return true
}

// visibleText escapes characters that would change the order or look of the text around them.
func visibleText(text string) string {
	hidden := func(r rune) bool {
		return r == utf8.RuneError || unicode.IsControl(r) && !strings.ContainsRune("\n\r\t", r) || unicode.Is(unicode.Bidi_Control, r)
	}
	if strings.IndexFunc(text, hidden) < 0 {
		return text
	}
	var out strings.Builder
	for _, r := range text {
		if hidden(r) {
			quoted := strconv.QuoteRuneToASCII(r)
			out.WriteString(quoted[1 : len(quoted)-1])
		} else {
			out.WriteRune(r)
		}
	}
	return out.String()
}
