package tools

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Columns prints rows. Each column has at least the given width; 0 does not fill it, and a negative one
// aligns it to the right.
func Columns(out io.Writer, rows [][]string, widths []int, separator string) {
	for _, row := range rows {
		for i, cell := range row {
			cell = Printable(cell)
			row[i] = cell
			length := utf8.RuneCountInString(cell)
			switch {
			case widths[i] > 0:
				widths[i] = max(widths[i], length)
			case widths[i] < 0:
				widths[i] = min(widths[i], -length)
			}
		}
	}
	for _, row := range rows {
		cells := make([]string, len(row))
		for i, cell := range row {
			cells[i] = fmt.Sprintf("%*s", -widths[i], cell)
		}
		fmt.Fprintln(out, strings.Join(cells, separator))
	}
}

// Printable returns a text with escapes instead of control characters. Clients choose the names of
// groups and client ids, and a terminal would obey what is in them.
func Printable(text string) string {
	if strings.IndexFunc(text, unicode.IsControl) < 0 {
		return text
	}
	var out strings.Builder
	for _, r := range text {
		if unicode.IsControl(r) {
			quoted := strconv.QuoteRuneToASCII(r)
			out.WriteString(quoted[1 : len(quoted)-1])
		} else {
			out.WriteRune(r)
		}
	}
	return out.String()
}

// OnTerminal reports whether a person uses the tool, and not a script.
func (t Terminal) OnTerminal() bool { return IsTerminal(t.In) && IsTerminal(t.Out) }

// IsTerminal reports whether a stream is a terminal.
func IsTerminal(stream any) bool {
	if output, wrapped := stream.(*Output); wrapped {
		stream = output.To
	}
	file, isFile := stream.(*os.File)
	if !isFile {
		return false
	}
	info, err := file.Stat()
	null, _ := os.Stat(os.DevNull)
	return err == nil && info.Mode()&os.ModeCharDevice != 0 && !os.SameFile(info, null)
}

// ReadLines yields the lines of the input, without their ends, until ctx ends. On a terminal, it shows
// a prompt before each.
func ReadLines(ctx context.Context, terminal Terminal, prompt func() string) iter.Seq2[string, error] {
	type line struct {
		text string
		err  error
	}
	return func(yield func(string, error) bool) {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		lines := make(chan line, 1000)
		go func() { // because nothing can interrupt a read from a terminal
			defer close(lines)
			for input := bufio.NewReader(terminal.In); ; {
				text, err := input.ReadString('\n')
				if errors.Is(err, io.EOF) && text == "" {
					return
				}
				select {
				case lines <- line{strings.TrimSuffix(strings.TrimSuffix(text, "\n"), "\r"), err}:
				case <-ctx.Done():
					return
				}
				if err != nil {
					return
				}
			}
		}()
		for shown := terminal.OnTerminal(); ; {
			if shown {
				fmt.Fprint(terminal.Out, prompt())
			}
			select {
			case next, more := <-lines:
				if errors.Is(next.err, io.EOF) { // the last line has no end
					next.err = nil
				}
				if !more || !yield(next.text, next.err) {
					return
				}
			case <-ctx.Done():
				yield("", ctx.Err())
				return
			}
		}
	}
}

// duplicates returns the values that appear more than once.
func duplicates[T comparable](values []T) []T {
	var repeated []T
	for i, value := range values {
		if slices.Contains(values[:i], value) && !slices.Contains(repeated, value) {
			repeated = append(repeated, value)
		}
	}
	return repeated
}

// irregularJava are the exceptions of Kafka's Java client that are not called like their error code.
var irregularJava = map[string]string{
	"INVALID_CONFIG": "InvalidConfigurationException", "NON_EMPTY_GROUP": "GroupNotEmptyException", "TOPIC_ALREADY_EXISTS": "TopicExistsException", "REQUEST_TIMED_OUT": "TimeoutException",
	"DELEGATION_TOKEN_AUTH_DISABLED": "DelegationTokenDisabledException", "DELEGATION_TOKEN_REQUEST_NOT_ALLOWED": "UnsupportedByAuthenticationException",
	"STALE_CONTROLLER_EPOCH": "ControllerMovedException", "FEATURE_UPDATE_FAILED": "FeatureUpdateFailedException",
	"MESSAGE_TOO_LARGE": "RecordTooLargeException", "RECORD_LIST_TOO_LARGE": "RecordBatchTooLargeException", "CORRUPT_MESSAGE": "CorruptRecordException",
}

// javaError writes an error of the cluster as a Java exception, which some of Kafka's tools print.
func javaError(err error) string {
	var known *kerr.Error
	if !errors.As(err, &known) {
		return err.Error()
	}
	name, irregular := irregularJava[known.Message]
	if !irregular {
		for word := range strings.SplitSeq(known.Message, "_") {
			name += word[:1] + strings.ToLower(word[1:])
		}
		for _, suffix := range []string{"Exception", "Error", "Failed"} {
			name = strings.TrimSuffix(name, suffix)
		}
		name += "Exception"
	}
	return "org.apache.kafka.common.errors." + name + ": " + err.Error()
}

// splitList splits a text as Java's String.split does, which drops empty items at the end.
func splitList(text, separator string) []string {
	items := strings.Split(text, separator)
	for text != "" && len(items) > 0 && items[len(items)-1] == "" {
		items = items[:len(items)-1]
	}
	return items
}

// OffsetText writes an offset, or a dash for -1, which is unknown.
func OffsetText(offset int64) string {
	if offset < 0 {
		return "-"
	}
	return strconv.FormatInt(offset, 10)
}
