package controller

import (
	"slices"
	"sync"

	"understudy/internal/streaming/cluster"
)

// unconnected are the channels that have no connection, or whose requests are denied.
type unconnected struct {
	sync.Mutex
	channels []*channel
}

func (u *unconnected) set(ch *channel, lacks bool) {
	u.Lock()
	defer u.Unlock()
	if u.channels = slices.DeleteFunc(u.channels, func(other *channel) bool { return other == ch }); lacks {
		u.channels = append(u.channels, ch)
	}
}

func (u *unconnected) any(matches func(cluster.BrokerEpoch) bool) bool {
	u.Lock()
	defer u.Unlock()
	return slices.ContainsFunc(u.channels, func(ch *channel) bool { return matches(ch.brokerEpoch) })
}

// Unconnected reports whether this broker waits for a connection to a registration, because one of the two is the controller.
func (c *Controller) Unconnected(epoch cluster.BrokerEpoch) bool {
	return c.unconnected.any(func(other cluster.BrokerEpoch) bool { return other == epoch })
}

// missesABroker reports whether there is no connection to a broker that counts as responsive.
func (c *Controller) missesABroker() bool {
	return c.unconnected.any(func(epoch cluster.BrokerEpoch) bool { return !c.reported(epoch) })
}
