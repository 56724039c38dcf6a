package tools

import (
	"fmt"
	"io"
	"sync"
)

// Output is the standard output of a command. It remembers its first error, so that a command whose output has not
// arrived does not report success.
type Output struct {
	To io.Writer

	mu  sync.Mutex // the events of watches are printed by another goroutine
	err error
}

func (o *Output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.err != nil {
		return 0, o.err
	}
	n, err := o.To.Write(p)
	if err != nil {
		o.err = fmt.Errorf("the output was not written: %w", err)
	}
	return n, o.err
}

// Err returns the first error of a write.
func (o *Output) Err() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.err
}
