//go:build unix

package main

import (
	"bufio"
	"cmp"
	"flag"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

var recordWith = flag.String("record", "", "a released program, whose outputs TestReleased writes into the file of its commit")

// TestReleased repeats what users did with each released commit. testdata/released/COMMIT.txt has the calls, each
// followed by what the program of that commit printed:
//
//	$ COMMAND   succeeds, and prints these lines
//	+ COMMAND   the same, but more lines may be between them, such as new fields in JSON
//	& COMMAND   starts a server; the fields of its ready line become variables, such as $kafka
//	? COMMAND   has at least these flags and subcommands, and so have those below it
//	> URL       answers with at least these lines
//
// The files never change. After a release, make one with the calls that are new, and let that program fill it in:
//
//	UNDERSTUDY_TEST=slow go test ./cmd/understudy -run TestReleased/COMMIT -record /path/to/program
func TestReleased(t *testing.T) {
	longtest.Slow(t)
	files, err := filepath.Glob("testdata/released/*.txt")
	if len(files) == 0 {
		t.Fatal("no releases", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(file)
			must.NoError(t, err)
			sh, recorded := newShell(t, *recordWith), ""
			calls := regexp.MustCompile(`(?m)^[$+&?>] .*\n`)
			outputs := calls.Split(string(text), -1)[1:]
			for i, call := range calls.FindAllString(string(text), -1) {
				got := sh.replay(call[0], strings.TrimSpace(call[1:]))
				recorded += call + got
				if *recordWith == "" && got != outputs[i] && (call[0] == '$' || lacking(got, outputs[i]) != "") {
					t.Errorf("%slacks %q; got:\n%.3000s", call, lacking(got, outputs[i]), got)
				}
			}
			if *recordWith != "" && !t.Failed() {
				must.NoError(t, os.WriteFile(file, []byte(recorded), 0o644))
			}
		})
	}
}

// varying matches addresses, times and ids.
var varying = regexp.MustCompile(`127\.0\.0\.1:\d+|\d{4}-\d\d-\d\dT[\d:.]+Z|\b\d{13}\b|TopicId: \S+|"(id|cluster|clusterId)": "[\w-]{22}"`)

func (sh *shell) replay(kind byte, call string) (output string) {
	switch kind {
	case '&':
		output = sh.serve(call)
	case '?':
		output = sh.surface(call)
	case '>':
		output = sh.get(sh.run("printf %s " + call))
	default:
		output = sh.run(call)
	}
	if output != "" && !strings.HasSuffix(output, "\n") {
		output += "\n"
	}
	return varying.ReplaceAllString(output, "…")
}

// lacking returns the first line of want whose words no line of got has, after the lines before it.
func lacking(got, want string) string {
	words := func(line string) []string { return strings.Fields(strings.TrimRight(line, ",\n")) }
	lines := strings.Split(got, "\n")
	for wanted := range strings.Lines(want) {
		at := slices.IndexFunc(lines, func(line string) bool {
			return !slices.ContainsFunc(words(wanted), func(word string) bool { return !slices.Contains(words(line), word) })
		})
		if at < 0 {
			return wanted
		}
		lines = lines[at+1:]
	}
	return ""
}

// serve starts a server until the end of the test, and returns its ready line without the values.
func (sh *shell) serve(line string) string {
	server := sh.command("exec " + line)
	var log strings.Builder
	server.Stderr = &log
	out, err := server.StdoutPipe()
	must.NoError(sh.t, cmp.Or(err, server.Start()))
	sh.t.Cleanup(func() { _ = server.Wait() })
	ready, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		sh.t.Fatal(line, server.Wait(), log.String())
	}
	fields := regexp.MustCompile(`(\w+=)\S+`)
	sh.env = append(sh.env, fields.FindAllString(ready, -1)...)
	return fields.ReplaceAllString(ready, "$1")
}

// surface returns a line with the flags of a command, and those of the commands below it.
func (sh *shell) surface(command string) string {
	help := sh.run(command + " --help 2>&1 || true") // Apache's tools exit with 1
	text := command
	for _, flags := range regexp.MustCompile(`(?m)^ +(-\w, )?--[\w.-]+`).FindAllString(help, -1) {
		text += " " + strings.TrimSpace(strings.ReplaceAll(flags, ",", ""))
	}
	text += "\n"
	if !strings.Contains(help, command+" [command]") {
		return text
	}
	for line := range strings.Lines(sh.run(strings.Replace(command, "understudy", "understudy __complete", 1) + " ''")) {
		if name, _, described := strings.Cut(line, "\t"); described && name != "help" && name[0] != '-' {
			text += sh.surface(command + " " + name)
		}
	}
	return text
}

func (sh *shell) get(url string) string {
	response, err := http.Get(url)
	must.NoError(sh.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	must.NoError(sh.t, err)
	if strings.HasPrefix(response.Header.Get("Content-Type"), "text/html") { // it is for people
		body = nil
	}
	return response.Status + "\n" + string(body)
}
