package doctor

import (
	"fmt"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/tools/admin"
)

// CheckSick finds brokers that are much slower than the others.
func CheckSick(sick journal.Sickness) (found Findings) {
	for i := range sick {
		found.add(Warning, sick[i].String(), sick[i].Remedy()).Kind = Sick
	}
	return found
}

// checkSuspicions finds the reports of lasting symptoms that are too few to make a broker sick. A round trip does not show
// its slow direction, so the ends of a slow link report each other.
func checkSuspicions(reports []journal.Silence, counts func(cluster.BrokerID) bool) (found Findings) {
	var suspicions []*journal.Silence
	suspects := map[[2]cluster.BrokerID]bool{}
	for i := range reports {
		if report := &reports[i]; report.Symptom != "" && report.Until.IsZero() && counts(report.Witness) && counts(report.Broker) {
			suspicions = append(suspicions, report)
			suspects[[2]cluster.BrokerID{report.Witness, report.Broker}] = true
		}
	}
	for _, report := range suspicions {
		since := admin.TimeText(report.Since)
		switch mutual := suspects[[2]cluster.BrokerID{report.Broker, report.Witness}]; {
		case !mutual:
			found.add(Note, fmt.Sprintf("Broker %d has seemed slow to broker %d since %s: %s. Too few brokers agree to call it sick.",
				report.Broker, report.Witness, since, report.Symptom.Evidence()), "If that lasts, check its machine, and the network between the two.")
		case report.Witness < report.Broker:
			found.add(Warning, fmt.Sprintf("The link between brokers %d and %d has been much slower than their other links since %s.",
				report.Witness, report.Broker, since),
				"Check the network between the two, in both directions. Writes with acks=all can be slow until the repair.").Kind = BrokenLink
		}
	}
	return found.limited()
}
