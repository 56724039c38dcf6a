package cli

import (
	"io"
	"os"
	"runtime"
	"strings"

	"understudy/internal/tools/cli/tools"
)

const red, yellow, uncoloured = "\x1b[1;31m", "\x1b[33m", "\x1b[0m"

// alarms colours the words for what is wrong. Each has a space, so that names are not coloured.
var alarms = strings.NewReplacer(
	"understudy: ", red+"understudy: "+uncoloured, "CRITICAL ", red+"CRITICAL "+uncoloured, "WARNING ", yellow+"WARNING "+uncoloured,
	"without leader", red+"without leader"+uncoloured, " down ", red+" down "+uncoloured, "not in sync", yellow+"not in sync"+uncoloured,
	" under-replicated", yellow+" under-replicated"+uncoloured, " unresponsive ", red+" unresponsive "+uncoloured,
)

// Highlight colours what is wrong if out is a terminal, unless NO_COLOR is set (no-color.org).
func Highlight(out io.Writer, text string) string {
	if !tools.IsTerminal(out) || os.Getenv("NO_COLOR") != "" || os.Getenv("TERM") == "dumb" || runtime.GOOS == "windows" {
		return text
	}
	return alarms.Replace(text)
}
