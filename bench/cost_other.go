//go:build !linux

package main

import "time"

func exactProcessorTime(pid int) (time.Duration, error) { return processorTime(pid) }
