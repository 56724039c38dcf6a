package doctor

import (
	"maps"
	"slices"

	"understudy/internal/process/config"
	"understudy/internal/tools/admin"
)

// checkTokens finds listeners that accept the tokens of other services.
func checkTokens(s *admin.ClusterState) Findings {
	brokers := map[string][]int32{}
	for _, id := range slices.Sorted(maps.Keys(s.Settings)) {
		values := map[string]string{}
		for name, setting := range s.Settings[id] {
			if setting.Value != nil {
				values[name] = *setting.Value
			}
		}
		for _, listener := range config.UnboundTokens(values) {
			brokers[listener] = append(brokers[listener], id)
		}
	}
	var found Findings
	for _, listener := range slices.Sorted(maps.Keys(brokers)) {
		found.addUnboundTokens(listener + " of " + admin.BrokerList(brokers[listener]))
	}
	return found
}

// adviseTokens is checkTokens for a configuration file.
func adviseTokens(broker *config.Broker) Findings {
	var found Findings
	for _, listener := range config.UnboundTokens(broker.Values) {
		found.addUnboundTokens(listener)
	}
	return found
}

func (f *Findings) addUnboundTokens(listener string) {
	f.add(Warning, "The listener "+listener+" may accept tokens that were issued for other services (CVE-2026-110952).",
		"Set both sasl.oauthbearer.expected.issuer and sasl.oauthbearer.expected.audience, and restart one broker at a time.")
}
