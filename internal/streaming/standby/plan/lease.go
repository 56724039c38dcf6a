package plan

// Lease lets one of the operator's commands run at a time. Its holder renews it, and stops if it cannot. Another command
// replaces it after it has seen no renewal for longer than that takes. So no clocks are compared. The zero value is free.
type Lease struct {
	Command  int64 `json:"command"` // a random number
	Renewals int64 `json:"renewals"`
}

// After returns the lease after Hold or Release. A renewal has no Replaces, so it never returns a lease that was lost.
func (l Lease) After(order *Order) Lease {
	switch own := l.Command == order.Command; {
	case own && order.Action == Release:
		return Lease{}
	case own:
		l.Renewals++
	case order.Replaces != nil && (l == Lease{} || l == *order.Replaces):
		return Lease{Command: order.Command}
	}
	return l
}
