//go:build !unix

package fleet

import "errors"

// Pause is not supported by this operating system.
func (p *Process) Pause() error { return errors.ErrUnsupported }

// Resume is not supported by this operating system.
func (p *Process) Resume() error { return errors.ErrUnsupported }
