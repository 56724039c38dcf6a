package tools

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func apiVersionsTool() *Tool {
	return &Tool{
		Name: "kafka-broker-api-versions", About: "Print the versions of each request that the brokers support.",
		options: []option{
			{"bootstrap-server", textValue, "The brokers, HOST:PORT,HOST:PORT.", ""},
			{"command-config", fileValue, "A file with client properties, for example for TLS.", ""},
		},
		run: runAPIVersions,
	}
}

// javaAPIs are the requests that the Java client of apacheVersion knows, by their key, each with its latest
// version. Those with an asterisk are not for clients of brokers.
var javaAPIs = strings.Fields(`
	Produce:11 Fetch:17 ListOffsets:9 Metadata:12 LeaderAndIsr:7 StopReplica:4 UpdateMetadata:8 ControlledShutdown:3 OffsetCommit:9 
	OffsetFetch:9 FindCoordinator:6 JoinGroup:9 Heartbeat:4 LeaveGroup:5 SyncGroup:5 DescribeGroups:5 ListGroups:5 SaslHandshake:1 
	ApiVersions:4 CreateTopics:7 DeleteTopics:6 DeleteRecords:2 InitProducerId:5 OffsetForLeaderEpoch:4 AddPartitionsToTxn:5 AddOffsetsToTxn:4 
	EndTxn:4 WriteTxnMarkers:1 TxnOffsetCommit:4 DescribeAcls:3 CreateAcls:3 DeleteAcls:3 DescribeConfigs:4 AlterConfigs:2 
	AlterReplicaLogDirs:2 DescribeLogDirs:4 SaslAuthenticate:2 CreatePartitions:3 CreateDelegationToken:3 RenewDelegationToken:2 
	ExpireDelegationToken:2 DescribeDelegationToken:3 DeleteGroups:2 ElectLeaders:2 IncrementalAlterConfigs:1 AlterPartitionReassignments:0 
	ListPartitionReassignments:0 OffsetDelete:0 DescribeClientQuotas:1 AlterClientQuotas:1 DescribeUserScramCredentials:0 
	AlterUserScramCredentials:0 *Vote:1 *BeginQuorumEpoch:1 *EndQuorumEpoch:1 DescribeQuorum:2 AlterPartition:3 UpdateFeatures:1 Envelope:0 
	*FetchSnapshot:1 DescribeCluster:1 DescribeProducers:0 *BrokerRegistration:4 *BrokerHeartbeat:1 UnregisterBroker:0 DescribeTransactions:0 
	ListTransactions:1 AllocateProducerIds:0 ConsumerGroupHeartbeat:0 ConsumerGroupDescribe:0 *ControllerRegistration:0 
	GetTelemetrySubscriptions:0 PushTelemetry:0 *AssignReplicasToDirs:0 ListClientMetricsResources:0 DescribeTopicPartitions:0 
	ShareGroupHeartbeat:0 ShareGroupDescribe:0 ShareFetch:0 ShareAcknowledge:0 AddRaftVoter:0 RemoveRaftVoter:0 *UpdateRaftVoter:0 
	InitializeShareGroupState:0 ReadShareGroupState:0 WriteShareGroupState:0 DeleteShareGroupState:0 ReadShareGroupStateSummary:0`)

func runAPIVersions(ctx context.Context, terminal Terminal, args *arguments) error {
	if err := args.require("bootstrap-server"); err != nil {
		return err
	}
	client, err := connectTool(ctx, terminal, args, "command-config")
	if err != nil {
		return err
	}
	defer client.Close()
	brokers, err := client.ListBrokers(ctx)
	if err != nil {
		return err
	}
	versions, err := client.ApiVersions(ctx)
	if err != nil {
		return err
	}
	slices.SortFunc(brokers, func(a, b kadm.BrokerDetail) int { return cmp.Compare(a.NodeID, b.NodeID) })
	for _, broker := range brokers {
		rack := "null"
		if broker.Rack != nil {
			rack = *broker.Rack
		}
		fmt.Fprintf(terminal.Out, "%s:%d (id: %d rack: %s) -> ", broker.Host, broker.Port, broker.NodeID, rack)
		if of := versions[broker.NodeID]; of.Err != nil {
			fmt.Fprintf(terminal.Out, "ERROR: %s\n", javaError(of.Err))
		} else {
			fmt.Fprintf(terminal.Out, "(\n\t%s\n)\n", strings.Join(apiTexts(of.Raw().ApiKeys), ",\n\t"))
		}
	}
	return nil
}

// apiTexts describes the versions of a broker, by the requests' keys.
func apiTexts(supported []kmsg.ApiVersionsResponseApiKey) []string {
	texts := map[int]string{}
	for key, api := range javaAPIs {
		if name, _, _ := strings.Cut(api, ":"); !strings.HasPrefix(name, "*") {
			texts[key] = fmt.Sprintf("%s(%d): UNSUPPORTED", name, key)
		}
	}
	for _, api := range supported {
		key, versions := int(api.ApiKey), strconv.Itoa(int(api.MinVersion))
		if api.MaxVersion != api.MinVersion {
			versions += " to " + strconv.Itoa(int(api.MaxVersion))
		}
		if key >= len(javaAPIs) {
			texts[key] = fmt.Sprintf("UNKNOWN(%d): %s", key, versions)
			continue
		}
		name, latestText, _ := strings.Cut(strings.TrimPrefix(javaAPIs[key], "*"), ":")
		latest, _ := strconv.Atoi(latestText) // the table has only numbers
		usable := fmt.Sprintf("usable: %d", min(latest, int(api.MaxVersion)))
		if latest < int(api.MinVersion) {
			usable = "unusable: node too new"
		}
		texts[key] = fmt.Sprintf("%s(%d): %s [%s]", name, key, versions, usable)
	}
	var sorted []string
	for _, key := range slices.Sorted(maps.Keys(texts)) {
		sorted = append(sorted, texts[key])
	}
	return sorted
}
