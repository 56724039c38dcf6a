//go:build !unix

package main

import "log/slog"

func warnOfOtherOwner(string, string, *slog.Logger) {}
