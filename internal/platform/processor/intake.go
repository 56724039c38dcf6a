package processor

import "runtime"

// Intake paces a loop that accepts connections. To accept one costs much less than its login. In a storm, the loop would
// begin thousands, which share the processors until all clients have given up. So it lets the goroutines that are ready go
// first, and the excess waits in the listener's backlog, which the system bounds. An idle process loses no time.
type Intake struct{ accepted uint }

// intakeBurst is how many connections are accepted in one round of the scheduler.
const intakeBurst = 32

// Accepted is called after each connection.
func (i *Intake) Accepted() {
	i.accepted++
	if i.accepted%intakeBurst == 0 {
		runtime.Gosched()
	}
}
