package socket

// Offerer is a connection that can write without waiting.
type Offerer interface {
	// Offer writes as many bytes as the socket takes immediately, which may be none. It ignores deadlines and
	// reports no error: the Write of the remaining bytes does.
	Offer(buffer []byte) (written int)
}
