//go:build !linux

package main

// Only Linux prepares the machine for a measurement. The figures in docs/ are from Linux.

func settleMachine(int64) error { return nil }

func syncDisks() {}

func touchMemory(int64) error { return nil }
