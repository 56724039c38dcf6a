//go:build !linux

package main

func keepProgramInMemory() {}
