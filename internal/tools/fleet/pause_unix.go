//go:build unix

package fleet

import "syscall"

// Pause stops the process with SIGSTOP: it does nothing, but its connections stay open.
func (p *Process) Pause() error { return p.command.Process.Signal(syscall.SIGSTOP) }

// Resume lets a paused process continue.
func (p *Process) Resume() error { return p.command.Process.Signal(syscall.SIGCONT) }
