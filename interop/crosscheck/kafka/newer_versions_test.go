package kafka

import (
	"slices"
	"strings"
)

// Produce, EndTxn, TxnOffsetCommit and the two APIs of the consumer protocol have one more version here: Kafka 4's.
func init() {
	accepted = append(accepted, acceptance{"transactions with an epoch each", func(_ *sent, d difference) bool {
		return strings.HasSuffix(d.place(), "ApiVersions.ApiKeys.MaxVersion") &&
			slices.Contains([]string{"11 12", "4 5", "0 1"}, d.reference+" "+d.candidate)
	}})
}
