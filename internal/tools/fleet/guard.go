package fleet

import (
	"os/exec"
	"strconv"
)

// guard makes sure that a process does not outlive this one, even after kill -9: a shell kills it when a pipe closes.
// Call release when the process has ended. Without a shell, there is no guard.
func guard(id int) (release func()) {
	shell := exec.Command("/bin/sh", "-c", `trap '' HUP INT QUIT TERM; read never; kill -s KILL "$0"`, strconv.Itoa(id))
	_, err := shell.StdinPipe() // it stays open until Wait
	if err != nil || shell.Start() != nil {
		return func() {}
	}
	return func() { _, _ = shell.Process.Kill(), shell.Wait() }
}
