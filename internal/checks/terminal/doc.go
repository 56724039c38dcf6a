// Package terminal gives tests on Linux an interactive shell at a pseudo-terminal, with job control. Keys such as Ctrl-C
// reach a whole process group there, which a signal to one process does not imitate.
package terminal
