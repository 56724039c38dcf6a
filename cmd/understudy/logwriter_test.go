package main

import (
	"bytes"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestALineIsWrittenBeforeItsCallerContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		fmt.Fprintln(&logWriter{out: &out}, "last words")
		if out.String() != "last words\n" {
			t.Errorf("the log has %q", out.String())
		}
	})
}

func TestABlockedLogDelaysOneLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader, pipe := io.Pipe()
		dropped := 0
		w := &logWriter{out: pipe, dropped: func(lines int) { dropped = lines; pipe.Close() }}
		const lines = 2 * logBacklogMax / 1024
		began := time.Now()
		for i := range lines {
			fmt.Fprintf(w, "%01023d\n", i)
		}
		if took := time.Since(began); took != logWaitMax {
			t.Errorf("the lines took %v", took)
		}
		text, _ := io.ReadAll(reader)
		kept := 0
		for line := range bytes.Lines(text) {
			if string(line) != fmt.Sprintf("%01023d\n", kept) {
				t.Fatalf("line %d is %s", kept, line)
			}
			kept++
		}
		if kept < lines/2 || kept+dropped != lines {
			t.Errorf("of %d lines, %d are kept and %d dropped", lines, kept, dropped)
		}
	})
}
