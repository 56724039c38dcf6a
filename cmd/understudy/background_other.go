//go:build !unix

package main

import (
	"errors"
	"syscall"
)

// checkSystem refuses the commands that need these.

func detached() *syscall.SysProcAttr { return nil }

func lockHolder(string) (int, error) { return 0, errors.ErrUnsupported }
