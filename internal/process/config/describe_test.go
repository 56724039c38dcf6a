package config

import (
	"slices"
	"testing"
)

func TestSynonymsOfAListenersKey(t *testing.T) {
	const general = "connections.max.reauth.ms"
	for _, own := range []string{"listener.name.outside." + general, "listener.name.outside.plain." + general} {
		entries := DescribeBroker(BrokerLayers{Static: map[string]string{own: "6", general: "7"}})
		var got []string
		for _, synonym := range entries[slices.IndexFunc(entries, func(e Entry) bool { return e.Name == own })].Synonyms {
			got = append(got, synonym.Name+"="+*synonym.Value)
		}
		if !slices.Equal(got, []string{own + "=6", general + "=7", general + "=0"}) {
			t.Errorf("%s has the synonyms %v", own, got)
		}
	}
}
