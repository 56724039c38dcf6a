// Package socket makes small messages cheaper. Go announces each system call to its scheduler, in case the call
// blocks. In an idle process, that wakes a thread which then polls for a while. In a busy one, a call that takes
// some microseconds can lose its processor to another thread. Calls on sockets never block, so they need neither.
//
// It also dials for the servers, in a way that survives the failure of a name server.
package socket
