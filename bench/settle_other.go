//go:build !linux

package main

import "os"

// Only Linux prepares the machine for a measurement. The figures in docs/ are from Linux.

func settleMachine(int64) error { return nil }

func syncDisks() {}

func freeCache(*os.File) error { return nil }
