//go:build !unix

package main

import (
	"errors"
	"syscall"
)

// config.CheckSystem refuses the commands that need these.

func detached() *syscall.SysProcAttr { return nil }

func leaveProcessGroup() {}

func keepDescriptorsFromChildren() {}

func lockHolder(string) (int, error) { return 0, errors.ErrUnsupported }
