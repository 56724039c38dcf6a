package understudy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/streaming/broker"
)

// firstID returns the id of the first broker, and whether the others count on from it. They do not with broker.id=-1,
// which lets the cluster generate ids. Calls then name the brokers 1, 2 and so on.
func (c *Config) firstID() (id int, counted bool) {
	text, given := c.Properties["broker.id"]
	id, err := strconv.Atoi(strings.TrimSpace(text))
	if err != nil || id < 0 {
		return 1, !given
	}
	return id, true
}

// BrokerIDs returns the ids of all brokers, including killed ones: 1, 2 and so on, unless the property broker.id
// gives the first.
func (c *Cluster) BrokerIDs() []int {
	ids := make([]int, c.config.Brokers)
	for i := range ids {
		ids[i] = c.firstID + i
	}
	return ids
}

// named returns the id of the broker that a caller means. The only broker of a cluster is also number 1, whatever its id.
func (c *Cluster) named(id int) int {
	if c.config.Brokers == 1 && id == 1 {
		return c.firstID
	}
	return id
}

func (c *Cluster) exists(id int) error {
	if !slices.Contains(c.BrokerIDs(), id) {
		return fmt.Errorf("there is no broker %d: the brokers are %d to %d", id, c.firstID, c.firstID+c.config.Brokers-1)
	}
	return nil
}

// brokerLocked returns the latest start of a broker that exists.
func (c *Cluster) brokerLocked(id int) *broker.Broker { return c.brokers[id-c.firstID] }
