package controller

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// Event is something that happened. The core decides what follows from it.
type Event interface{ event() }

// The events. Those without a comment mean that the watch on a znode has fired.
type (
	// elected: this broker has won the election. The core is empty and reads everything. deposed is
	// the broker epoch of the dead controller that it replaces, 0 if there was none. hint may be nil.
	elected struct {
		deposed cluster.BrokerEpoch
		hint    Hint
	}
	resumed         struct{} // see Core.Paused
	brokersChanged  struct{}
	brokerModified  struct{ id cluster.BrokerID }
	topicsChanged   struct{}
	topicModified   struct{ topic string }
	deletionsAsked  struct{}
	logDirsFailed   struct{}
	isrsChanged     struct{} // leaders with a protocol before 2.7 have changed ISRs themselves
	reassignAsked   struct{}
	preferredAsked  struct{}
	topicConfigured struct{ topic string }              // its configuration has changed
	uncleanDefault  struct{ enabled bool }              // unclean.leader.election.enable of this broker has changed
	floorRaised     struct{ floor cluster.LeaderEpoch } // see Controller.SetStandbyFloor
	rebalanceTicked struct{}                            // it is time to look for misplaced leaders
	inquiryTicked   struct{}                            // the time in Effects.WakeAfter has passed
	// brokerRefused: the connection to the broker has closed, and new ones were refused twice. The
	// event repeats while connections are refused.
	brokerRefused struct {
		id    cluster.BrokerID
		epoch cluster.BrokerEpoch
	}
	// brokerDied follows brokerRefused when the broker has also lacked its connection to the ensemble for
	// registry.DeathGrace. It repeats, too.
	brokerDied brokerRefused
	// brokerAnswered: the incarnation has answered a request, for the first time or for the first
	// time after brokerRefused.
	brokerAnswered struct {
		id    cluster.BrokerID
		epoch cluster.BrokerEpoch
	}
	// These carry the brokers' responses to requests of the controller.
	leaderAndISRAnswered struct {
		id       cluster.BrokerID
		epoch    cluster.BrokerEpoch
		response *kmsg.LeaderAndISRResponse
	}
	stopReplicaAnswered struct {
		id       cluster.BrokerID
		epoch    cluster.BrokerEpoch
		request  *kmsg.StopReplicaRequest
		response *kmsg.StopReplicaResponse
	}
	logEndsAnswered struct {
		id       cluster.BrokerID
		epoch    cluster.BrokerEpoch
		response *kmsg.ListOffsetsResponse
	}
	epochBeginsAnswered struct {
		id       cluster.BrokerID
		epoch    cluster.BrokerEpoch
		response *kmsg.ListOffsetsResponse
	}
	// Requests to the controller. Each gets one reply.
	alterPartition     struct{ request *kmsg.AlterPartitionRequest }
	controlledShutdown struct {
		request *kmsg.ControlledShutdownRequest
	}
	allocateProducerIDs struct {
		request *kmsg.AllocateProducerIDsRequest
	}
	electLeaders       struct{ request *kmsg.ElectLeadersRequest }
	alterReassignments struct {
		request *kmsg.AlterPartitionAssignmentsRequest
	}
	listReassignments struct {
		request *kmsg.ListPartitionReassignmentsRequest
	}
)

func (elected) event()              {}
func (resumed) event()              {}
func (brokersChanged) event()       {}
func (brokerModified) event()       {}
func (topicsChanged) event()        {}
func (topicModified) event()        {}
func (deletionsAsked) event()       {}
func (logDirsFailed) event()        {}
func (isrsChanged) event()          {}
func (reassignAsked) event()        {}
func (preferredAsked) event()       {}
func (topicConfigured) event()      {}
func (uncleanDefault) event()       {}
func (floorRaised) event()          {}
func (rebalanceTicked) event()      {}
func (brokerRefused) event()        {}
func (brokerDied) event()           {}
func (brokerAnswered) event()       {}
func (inquiryTicked) event()        {}
func (logEndsAnswered) event()      {}
func (epochBeginsAnswered) event()  {}
func (leaderAndISRAnswered) event() {}
func (stopReplicaAnswered) event()  {}
func (alterPartition) event()       {}
func (controlledShutdown) event()   {}
func (allocateProducerIDs) event()  {}
func (electLeaders) event()         {}
func (alterReassignments) event()   {}
func (listReassignments) event()    {}

// answerEvent returns the event for a broker's response to a request of the core. It returns nil if
// the core does not need the response.
func answerEvent(id cluster.BrokerID, epoch cluster.BrokerEpoch, request kmsg.Request, response kmsg.Response) Event {
	switch response := response.(type) {
	case *kmsg.LeaderAndISRResponse:
		return leaderAndISRAnswered{id, epoch, response}
	case *kmsg.ListOffsetsResponse:
		if asksEpochBegins(request.(*kmsg.ListOffsetsRequest)) {
			return epochBeginsAnswered{id, epoch, response}
		}
		return logEndsAnswered{id, epoch, response}
	case *kmsg.StopReplicaResponse:
		return stopReplicaAnswered{id, epoch, request.(*kmsg.StopReplicaRequest), response}
	}
	return nil
}

// controlError returns the error code of a broker's response to a control request, and 0 for other
// responses.
func controlError(response kmsg.Response) int16 {
	switch response := response.(type) {
	case *kmsg.LeaderAndISRResponse:
		return response.ErrorCode
	case *kmsg.UpdateMetadataResponse:
		return response.ErrorCode
	case *kmsg.StopReplicaResponse:
		return response.ErrorCode
	}
	return 0
}

// watchEvent returns the core's event for a watch event, nil if there is none. The shell handles
// changes of /controller itself.
func watchEvent(event zkclient.Event) Event {
	switch event.Path {
	case registry.PathBrokerIDs:
		return brokersChanged{}
	case registry.PathTopics:
		return topicsChanged{}
	case registry.PathDeleteTopics:
		return deletionsAsked{}
	case registry.PathLogDirEvents:
		return logDirsFailed{}
	case registry.PathISRChanges:
		return isrsChanged{}
	case registry.PathPreferredElection:
		if event.Type != zkclient.NodeDeleted {
			return preferredAsked{}
		}
	case registry.PathReassignPartitions:
		return reassignAsked{}
	default:
		if id, ok := registry.BrokerOfPath(event.Path); ok && event.Type == zkclient.NodeDataChanged {
			return brokerModified{id}
		} else if topic, ok := registry.TopicOfPath(event.Path); ok && event.Type == zkclient.NodeDataChanged {
			return topicModified{topic}
		}
	}
	return nil
}
