package main

import (
	"bytes"
	"context"
	"io"
	"testing"
	"testing/synctest"
)

type countedFile struct {
	io.ReaderAt
	read int
}

func (f *countedFile) ReadAt(p []byte, at int64) (int, error) {
	n, err := f.ReaderAt.ReadAt(p, at)
	f.read += n
	return n, err
}

func TestTheWholeProgramIsReadAgainAndAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), rereadInterval*7/2)
		defer cancel()
		program := &countedFile{ReaderAt: bytes.NewReader(make([]byte, 100_000))}
		if reread(ctx, program); program.read != 300_000 {
			t.Errorf("%d bytes were read", program.read)
		}
	})
}
