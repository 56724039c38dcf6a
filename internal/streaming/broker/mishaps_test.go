package broker

import (
	"testing"
	"time"

	"understudy/internal/streaming/access"
)

// onlyClusterAction gives the brokers' user no other right.
type onlyClusterAction struct{ access.Everybody }

func (onlyClusterAction) Allows(_ *access.Origin, operation access.Operation, _ access.Resource) bool {
	return operation == access.ClusterAction
}

func TestARestartNeedsOnlyClusterAction(t *testing.T) {
	c := newPastCluster(t, 3)
	c.createTopic("t", 1, 3, nil)
	c.write("t", 5)
	c.stopAll()
	c.authorizer, c.extra["understudy.election.replica.wait.ms"] = onlyClusterAction{}, "3600000"
	c.startAll()
	c.awaitISR("t", 3)
}

func TestABrokerWaitsForItsEnsembleAsLongAsApaches(t *testing.T) {
	if wait := newTestCluster(t, 0, nil).newBroker(1).config.ZooKeeperConnectionTimeout; wait < 18*time.Second {
		t.Errorf("it gives up after %v", wait)
	}
}
