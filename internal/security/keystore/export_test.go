package keystore

// ComputingMax is how many handshakes may compute at the same time.
var ComputingMax = computing.Limit

// ComputeAll takes the places of all handshakes until finish is called.
func ComputeAll() (finish func()) {
	for range ComputingMax {
		computing.Wait(nil, false)
	}
	return func() {
		for range ComputingMax {
			computing.Done()
		}
	}
}
