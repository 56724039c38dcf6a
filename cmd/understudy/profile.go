package main

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	httppprof "net/http/pprof"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/pprof"
	"syscall"
)

// profiles serves Go's usual paths under /debug/pprof/. It leaves out cmdline, because flags can have passwords.
func profiles() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", httppprof.Index)
	mux.HandleFunc("/debug/pprof/profile", httppprof.Profile)
	mux.HandleFunc("/debug/pprof/trace", httppprof.Trace)
	return mux
}

// printStacksOnQuit answers SIGQUIT as a JVM does. Go would end the process. This needs no cluster that works.
func printStacksOnQuit() {
	quits := make(chan os.Signal, 1)
	signal.Notify(quits, syscall.SIGQUIT)
	go func() {
		for range quits {
			_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 2) // there is no other place for the error
		}
	}()
}

// profileVariable names a folder for profiles. A server writes a CPU profile of its whole run, and
// a heap profile when it ends, under names with its process id. It is for `go run ./bench`.
const profileVariable = "UNDERSTUDY_PROFILE"

// profile starts profiling if the environment asks for it; stop writes the files. A server that is killed leaves none.
func profile() (stop func() error, err error) {
	dir := os.Getenv(profileVariable)
	if dir == "" {
		return func() error { return nil }, nil
	}
	if _, err := os.ReadDir(dir); err != nil {
		return nil, fmt.Errorf("%s: %w", profileVariable, err)
	}
	write := func(kind string, content *bytes.Buffer) error {
		return os.WriteFile(filepath.Join(dir, fmt.Sprintf("%s-%d.pprof", kind, os.Getpid())), content.Bytes(), 0o666)
	}
	var processor, heap bytes.Buffer
	return func() error {
		pprof.StopCPUProfile()
		return errors.Join(pprof.Lookup("allocs").WriteTo(&heap, 0), write("heap", &heap), write("cpu", &processor))
	}, pprof.StartCPUProfile(&processor)
}
