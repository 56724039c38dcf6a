package replication

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/refusal"
)

// controlRequests is the state that the requests of controllers share. Its lock lets one of them
// run at a time: LeaderAndIsr, StopReplica, or the check of an UpdateMetadata.
type controlRequests struct {
	sync.Mutex
	// controllerEpoch is the highest seen; 0 when the process starts. It can be read without the lock.
	controllerEpoch atomic.Int32
	// unread are the partitions of earlier LeaderAndIsr requests whose topic's configuration could
	// not be read; see retryUnread.
	unread []*kmsg.LeaderAndISRRequest
}

// CheckControl validates the epochs of an UpdateMetadata: nil, STALE_BROKER_EPOCH or
// STALE_CONTROLLER_EPOCH. It remembers a controller epoch that passes.
func (m *Manager) CheckControl(brokerEpoch cluster.BrokerEpoch, controllerEpoch cluster.ControllerEpoch) error {
	m.control.Lock()
	defer m.control.Unlock()
	return m.control.checkLocked(brokerEpoch, m.config.Epoch(), controllerEpoch)
}

// checkLocked accepts a broker epoch that is larger than the broker's own: the controller may
// learn the czxid of a registration before the broker does.
func (c *controlRequests) checkLocked(brokerEpoch, own cluster.BrokerEpoch, controllerEpoch cluster.ControllerEpoch) error {
	if brokerEpoch != cluster.UnknownBrokerEpoch && brokerEpoch < own {
		return kerr.StaleBrokerEpoch
	}
	if controllerEpoch < c.newestController() {
		return kerr.StaleControllerEpoch
	}
	c.controllerEpoch.Store(int32(controllerEpoch))
	return nil
}

func (c *controlRequests) newestController() cluster.ControllerEpoch {
	return cluster.ControllerEpoch(c.controllerEpoch.Load())
}

// IsDeposed reports whether this broker has had a request of a later controller.
func (m *Manager) IsDeposed(controller cluster.ControllerEpoch) bool {
	return controller < m.control.newestController()
}

// LeaderAndISR carries out the controller's request. The caller passes requests on in the order of
// their arrival.
//
// New leaders come first, because clients and followers wait for them. If the partition has a log,
// this needs neither an fsync nor a read from the ensemble.
func (m *Manager) LeaderAndISR(request *kmsg.LeaderAndISRRequest) *kmsg.LeaderAndISRResponse {
	return m.PrepareLeaderAndISR(request)()
}

// PrepareLeaderAndISR reads what the request needs from the ensemble, which can take long, and
// returns the rest of LeaderAndISR. Before the caller calls that, it checks that no later request of
// the controller has overtaken this one.
func (m *Manager) PrepareLeaderAndISR(request *kmsg.LeaderAndISRRequest) (carryOut func() *kmsg.LeaderAndISRResponse) {
	work := m.prepareRoles(request)
	return func() *kmsg.LeaderAndISRResponse {
		m.control.Lock()
		defer m.control.Unlock()
		return work.carryOutLocked()
	}
}

// prepareRoles reads the configurations of topics whose partitions will be hosted. No lock is held
// during that: the ensemble may not answer.
func (m *Manager) prepareRoles(request *kmsg.LeaderAndISRRequest) *roleWork {
	work := &roleWork{m: m, request: request, announced: m.configs.announced.Load(), configs: map[string]topicConfig{}, retry: configRetry()}
	m.control.Lock()
	topics := work.unhostedTopics()
	m.control.Unlock()
	work.readConfigs(topics)
	return work
}

func (w *roleWork) carryOutLocked() *kmsg.LeaderAndISRResponse {
	m, request := w.m, w.request
	response := request.ResponseKind().(*kmsg.LeaderAndISRResponse)
	brokerEpoch := cluster.BrokerEpoch(request.BrokerEpoch)
	if request.Version < 2 {
		brokerEpoch = cluster.UnknownBrokerEpoch
	}
	if err := m.control.checkLocked(brokerEpoch, m.config.Epoch(), cluster.ControllerEpoch(request.ControllerEpoch)); err != nil {
		m.logger.Warn("LeaderAndIsr refused", "controller", request.ControllerID, "controllerEpoch", request.ControllerEpoch,
			"brokerEpoch", request.BrokerEpoch, "err", err)
		response.ErrorCode = refusal.Code(err)
		return response
	}
	w.brokerEpoch, w.effects = brokerEpoch, takeEffects()
	w.decideAll(response)
	w.makeLeaders()
	w.makeFollowers()
	w.tellCommitted(response)
	w.effects.run()
	m.unhosted.wake()
	m.right.wakeAwaiting()
	m.saveEpochBegins(w.pendingBegins)
	w.retryUnread()
	if announced := w.announced; m.configs.announced.Load() != announced { // maybe of a topic not hosted yet
		for _, topic := range slices.Sorted(maps.Keys(w.configs)) {
			m.wheel.later(0, func() { m.configs.refresh(topic) })
		}
	}
	for _, notify := range w.notifications {
		notify()
	}
	if len(w.leaders)+len(w.followers) > 0 {
		m.logger.Info("leadership changed", "leading", len(w.leaders), "following", len(w.followers),
			"controllerEpoch", request.ControllerEpoch)
	}
	return response
}

// retryUnread retries, after a delay, the partitions whose topic's configuration could not be read.
// The controller ignores these errors. (Apache's broker has no role there until the next
// LeaderAndIsr.) A late attempt is harmless: after a newer role, controller or registration, the
// checks of epochs refuse it. The deletion of a replica leaves no epoch behind, so it removes the
// partition from the request (forgetUnreadLocked).
func (w *roleWork) retryUnread() {
	again := *w.request
	again.TopicStates, again.PartitionStates = nil, nil
	unread := func(topic string) bool { return w.configs[topic].err != nil }
	for _, topic := range w.request.TopicStates {
		if unread(topic.Topic) {
			topic.PartitionStates = slices.Clone(topic.PartitionStates)
			again.TopicStates = append(again.TopicStates, topic)
		}
	}
	for _, state := range w.request.PartitionStates {
		if unread(state.Topic) {
			again.PartitionStates = append(again.PartitionStates, state)
		}
	}
	if len(again.TopicStates)+len(again.PartitionStates) == 0 {
		return
	}
	m := w.m
	m.control.unread = append(m.control.unread, &again)
	m.wheel.later(w.retry.Next(), func() {
		work := m.prepareRoles(&again)
		work.retry = w.retry
		m.control.Lock()
		defer m.control.Unlock()
		m.control.unread = slices.DeleteFunc(m.control.unread, func(other *kmsg.LeaderAndISRRequest) bool { return other == &again })
		work.carryOutLocked()
	})
}

// forgetUnreadLocked removes a deleted replica from the requests that will be retried. They would
// recreate its log, which blocks the next topic of that name.
func (c *controlRequests) forgetUnreadLocked(tp cluster.TopicPartition) {
	for _, again := range c.unread {
		again.PartitionStates = slices.DeleteFunc(again.PartitionStates, func(state kmsg.LeaderAndISRRequestTopicPartition) bool {
			return state.Topic == tp.Topic && state.Partition == tp.Partition
		})
		for i := range again.TopicStates {
			topic := &again.TopicStates[i]
			topic.PartitionStates = slices.DeleteFunc(topic.PartitionStates, func(state kmsg.LeaderAndISRRequestTopicPartition) bool {
				return topic.Topic == tp.Topic && state.Partition == tp.Partition
			})
		}
	}
}

// tellCommitted answers cluster.CommittedTag for the partitions that this broker leads in the request's epoch.
func (w *roleWork) tellCommitted(response *kmsg.LeaderAndISRResponse) {
	for i := range response.Topics {
		topic := &w.request.TopicStates[i]
		for p := range topic.PartitionStates {
			state := &topic.PartitionStates[p]
			if _, asked := cluster.Tagged(&state.UnknownTags, cluster.CommittedTag); !asked {
				continue
			}
			h := w.m.partitions.get(cluster.TopicPartition{Topic: topic.Topic, Partition: state.Partition})
			if h == nil {
				continue
			}
			h.mu.Lock()
			if h.replica.IsLeader() && int32(h.replica.LeaderEpoch()) == state.LeaderEpoch {
				response.Topics[i].Partitions[p].UnknownTags.Set(cluster.CommittedTag, cluster.EncodeCommitted(h.replica.MinEnd()))
			}
			h.mu.Unlock()
		}
	}
}
