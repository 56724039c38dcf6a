package journal

import (
	"fmt"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
)

// Unreachable reports that a broker cannot connect to another one although both run.
type Unreachable struct {
	From        cluster.BrokerID `json:"from"`
	To          cluster.BrokerID `json:"to"`
	FromAddress string           `json:"from_address"`
	ToAddress   string           `json:"to_address"`
	Since       time.Time        `json:"since"`
	Handshake   string           `json:"handshake,omitempty"` // the error after a broker was reached; "": none was
}

// String names both addresses.
func (u *Unreachable) String() string {
	text := fmt.Sprintf("Broker %d (%s) cannot connect to broker %d (%s), although both run, since %s UTC.",
		u.From, u.FromAddress, u.To, u.ToAddress, u.Since.UTC().Format(time.DateTime))
	if u.Handshake != "" {
		text += fmt.Sprintf(" The error is %q.", u.Handshake)
	}
	return text
}

// ExplainedBy reports whether the cause is known. A sick broker's link loses attempts to connect in both directions. A
// broker whose disk hangs has closed its ports to stop, and waits for the disk.
func (u *Unreachable) ExplainedBy(verdict Verdict, sick Sickness) bool {
	if u.Handshake == "" && (sick.Has(u.From) || sick.Has(u.To)) {
		return true
	}
	return slices.ContainsFunc(verdict, func(found UnresponsiveBroker) bool { return found.Broker == u.To && found.Cause() == DiskHung })
}

// Remedy says what to do.
func (u *Unreachable) Remedy() string {
	if u.Handshake != "" {
		return "Check the names, certificates, trust stores, passwords and rights that the brokers use among themselves, and max.connections.per.ip. " +
			"Open connections may still work, so repair that before you stop a broker."
	}
	return "Check advertised.listeners of both, the firewalls between them, and their limits of open files."
}

// appendUnreachable adds a line for each report.
func (o *Overview) appendUnreachable(text string) string {
	for i := range o.Unresponsive {
		text += o.Unresponsive[i].String() + " " + o.Unresponsive[i].Remedy() + "\n"
	}
	for i := range o.Sick {
		text += o.Sick[i].String() + " " + o.Sick[i].Remedy() + "\n"
	}
	for i := range o.Unreachable {
		if !o.Unreachable[i].ExplainedBy(o.Unresponsive, o.Sick) {
			text += o.Unreachable[i].String() + " " + o.Unreachable[i].Remedy() + "\n"
		}
	}
	for _, holding := range o.Displaced {
		text += holding.String() + "\n"
	}
	return text
}
