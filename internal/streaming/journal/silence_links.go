package journal

import (
	"iter"
	"strconv"
	"strings"

	"understudy/internal/streaming/cluster"
)

// When two zones lose their link, each of their brokers hears none in the other zone. A znode for each pair would
// grow with the square of the cluster. So a witness packs those reports that are no votes into one. Only a witness that hears
// most brokers stores such a report.

// Pack returns the first of a witness's reports of broken links, with all the others in it.
func Pack(links []Silence) Silence {
	packed := links[0]
	packed.Follower = true
	packed.AsOf = packed.BrokerEpoch
	var also []string
	for _, link := range links[1:] {
		also = append(also, strconv.Itoa(int(link.Broker)))
		packed.AsOf = max(packed.AsOf, link.BrokerEpoch)
	}
	packed.Also = strings.Join(also, ",")
	return packed
}

// Packed reports whether the report is from Pack.
func (s *Silence) Packed() bool { return s.AsOf != 0 }

// Others returns the brokers in Also.
func (s *Silence) Others() iter.Seq[cluster.BrokerID] {
	return func(yield func(cluster.BrokerID) bool) {
		for text := range strings.SplitSeq(s.Also, ",") {
			id, err := strconv.ParseInt(text, 10, 32)
			if err == nil && !yield(cluster.BrokerID(id)) {
				return
			}
		}
	}
}
