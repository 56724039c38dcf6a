//go:build !linux

// Package processor lets long work and short requests share the processors.
package processor

// Yield does nothing: here the system alone decides when other threads go first.
func Yield() {}
