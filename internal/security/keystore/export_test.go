package keystore

// ComputingMax is how many handshakes may compute at the same time.
var ComputingMax = cap(computing)

// ComputeAll takes the places of all handshakes until finish is called.
func ComputeAll() (finish func()) {
	for range ComputingMax {
		computing <- struct{}{}
	}
	return func() {
		for range ComputingMax {
			<-computing
		}
	}
}
