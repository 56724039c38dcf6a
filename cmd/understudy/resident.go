package main

import (
	"context"
	"io"
	"math"
	"os"
	"time"
)

const rereadInterval = 30 * time.Second

// keepProgramCached keeps the program's file in Linux's page cache. Otherwise the system drops pages that are rarely
// used, and reads them again from a disk that may be overloaded. If the garbage collector needs such a page, the whole
// broker pauses, and its witnesses report it as unresponsive. mlock would need a privilege, and delay the end of a
// killed process by 2 ms.
func keepProgramCached(ctx context.Context) {
	program, err := os.Open("/proc/self/exe") // also after an upgrade has replaced the file
	if err != nil {
		return
	}
	defer program.Close()
	reread(ctx, program)
}

func reread(ctx context.Context, file io.ReaderAt) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(rereadInterval):
			_, _ = io.Copy(io.Discard, io.NewSectionReader(file, 0, math.MaxInt64))
		}
	}
}
