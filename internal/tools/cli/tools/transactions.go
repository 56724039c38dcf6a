package tools

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

func transactionsTool() *Tool {
	return &Tool{
		Name: "kafka-transactions", About: "List and describe transactions, and end those that hang: list, describe, describe-producers, abort, find-hanging.",
		options: []option{
			{"bootstrap-server", textValue, "The brokers, HOST:PORT,HOST:PORT. It precedes the command.", ""},
			{"command-config", fileValue, "A file with client properties, for example for TLS.", ""},
		},
		takesCommand: true,
		run:          runTransactions,
	}
}

// transactionCommand is a command of kafka-transactions.
type transactionCommand struct {
	options  []option
	required []string
	run      func(ctx context.Context, terminal Terminal, args *arguments, client *admin.Client) error
}

var transactionCommands = map[string]transactionCommand{
	"list":     {nil, nil, toolListsTransactions},
	"describe": {[]option{{"transactional-id", textValue, "", ""}}, []string{"transactional-id"}, toolDescribesTransaction},
	"describe-producers": {
		[]option{{"topic", textValue, "", ""}, {"partition", intValue, "", ""}, {"broker-id", intValue, "", ""}}, []string{"topic", "partition"}, toolDescribesProducers,
	},
	"abort": {[]option{
		{"topic", textValue, "", ""}, {"partition", intValue, "", ""}, {"start-offset", numberValue, "", ""},
		{"producer-id", numberValue, "", ""}, {"producer-epoch", intValue, "", ""}, {"coordinator-epoch", intValue, "", ""},
	}, []string{"topic", "partition"}, toolAbortsTransaction},
	"find-hanging": {[]option{
		{"topic", textValue, "", ""}, {"partition", intValue, "", ""}, {"broker-id", intValue, "", ""}, {"max-transaction-timeout", intValue, "", ""},
	}, nil, toolFindsHanging},
}

func runTransactions(ctx context.Context, terminal Terminal, args *arguments) error {
	if len(args.command) == 0 {
		return usageError("too few arguments: use list, describe, describe-producers, abort or find-hanging")
	}
	command, known := transactionCommands[args.command[0]]
	if !known {
		return usageError(fmt.Sprintf("invalid choice: '%s' (choose from 'list', 'describe', 'describe-producers', 'abort', 'find-hanging')", args.command[0]))
	}
	if err := args.require("bootstrap-server"); err != nil {
		return err
	}
	of, err := parse(command.options, false, args.command[1:])
	if err == nil {
		err = of.require(command.required...)
	}
	if err != nil {
		return err
	}
	if of.has("help") {
		return usageError("The options of " + args.command[0] + ":\n" + strings.TrimSuffix(usage(command.options), "\n"))
	}
	client, err := connectTool(ctx, terminal, args, "command-config")
	if err != nil {
		return err
	}
	defer client.Close()
	warnOfRole(ctx, terminal, client)
	return command.run(ctx, terminal, of, client)
}

// failedTo returns an error with the words of Apache's tool around it.
func failedTo(what string, err error) error {
	return fmt.Errorf("Failed to %s: %w. Enable debug logging for additional detail.", what, admin.Refused(err, ""))
}

// printTransactions prints a table; Apache's tool ends each cell with a tab.
func printTransactions(out io.Writer, heading string, rows [][]string) {
	rows = append([][]string{strings.Fields(heading)}, rows...)
	widths := make([]int, len(rows[0])+1)
	for i := range rows {
		rows[i] = append(rows[i], "")
	}
	for i := range rows[0][:len(rows[0])-1] {
		widths[i] = 1
	}
	Columns(out, rows, widths, "\t")
}

func numberText[N ~int16 | ~int32 | ~int64](number N) string {
	return strconv.FormatInt(int64(number), 10)
}

func toolListsTransactions(ctx context.Context, terminal Terminal, _ *arguments, client *admin.Client) error {
	listed, err := client.ListTransactions(ctx, nil, nil)
	if err != nil {
		return failedTo("list transactions", err)
	}
	var rows [][]string
	for _, t := range listed.Sorted() {
		rows = append(rows, []string{t.TxnID, numberText(t.Coordinator), numberText(t.ProducerID), t.State})
	}
	printTransactions(terminal.Out, "TransactionalId Coordinator ProducerId TransactionState", rows)
	return nil
}

func toolDescribesTransaction(ctx context.Context, terminal Terminal, args *arguments, client *admin.Client) error {
	id := args.text("transactional-id")
	described, err := client.DescribeTransactions(ctx, id)
	t := described[id]
	if err == nil {
		err = t.Err
	}
	if err != nil {
		return failedTo("describe transaction state of transactional-id `"+id+"`", err)
	}
	began, lasted := "None", "None"
	if t.StartTimestamp >= 0 {
		began, lasted = numberText(t.StartTimestamp), numberText(time.Now().UnixMilli()-t.StartTimestamp)
	}
	var partitions []string
	for _, topic := range t.Topics.Sorted() {
		for _, number := range topic.Partitions {
			partitions = append(partitions, topic.Topic+"-"+numberText(number))
		}
	}
	printTransactions(terminal.Out, "CoordinatorId TransactionalId ProducerId ProducerEpoch TransactionState TransactionTimeoutMs CurrentTransactionStartTimeMs TransactionDurationMs TopicPartitions",
		[][]string{{numberText(t.Coordinator), id, numberText(t.ProducerID), numberText(t.ProducerEpoch), t.State, numberText(t.TimeoutMillis), began, lasted, strings.Join(partitions, ",")}})
	return nil
}

type partitionProducer struct {
	partition cluster.TopicPartition
	kmsg.DescribeProducersResponseTopicPartitionActiveProducer
}

// activeProducers asks a broker, or without one the leaders, for the producers of partitions.
func activeProducers(ctx context.Context, client *admin.Client, partitions []cluster.TopicPartition, args *arguments) ([]partitionProducer, error) {
	request := kmsg.NewPtrDescribeProducersRequest()
	for _, p := range partitions {
		request.Topics = append(request.Topics, kmsg.DescribeProducersRequestTopic{Topic: p.Topic, Partitions: []int32{p.Partition}})
	}
	var responses []kmsg.Response
	if args.has("broker-id") {
		response, err := client.Requests.Broker(int(args.number("broker-id", 0))).RetriableRequest(ctx, request)
		if err != nil {
			return nil, err
		}
		responses = append(responses, response)
	} else {
		for _, shard := range client.Requests.RequestSharded(ctx, request) {
			if shard.Err != nil {
				return nil, shard.Err
			}
			responses = append(responses, shard.Resp)
		}
	}
	var producers []partitionProducer
	for _, response := range responses {
		for _, topic := range response.(*kmsg.DescribeProducersResponse).Topics {
			for _, p := range topic.Partitions {
				if err := admin.RefusedCode(p.ErrorCode, p.ErrorMessage); err != nil {
					return nil, err
				}
				for _, producer := range p.ActiveProducers {
					producers = append(producers, partitionProducer{cluster.TopicPartition{Topic: topic.Topic, Partition: p.Partition}, producer})
				}
			}
		}
	}
	return producers, nil
}

func toolDescribesProducers(ctx context.Context, terminal Terminal, args *arguments, client *admin.Client) error {
	p := cluster.TopicPartition{Topic: args.text("topic"), Partition: int32(args.number("partition", 0))}
	producers, err := activeProducers(ctx, client, []cluster.TopicPartition{p}, args)
	if err != nil {
		from := "leader"
		if args.has("broker-id") {
			from = "broker " + args.text("broker-id")
		}
		return failedTo(fmt.Sprintf("describe producers for partition %s on %s", p, from), err)
	}
	var rows [][]string
	for _, producer := range producers {
		start := "None"
		if producer.CurrentTxnStartOffset >= 0 {
			start = numberText(producer.CurrentTxnStartOffset)
		}
		rows = append(rows, []string{numberText(producer.ProducerID), numberText(producer.ProducerEpoch), numberText(producer.CoordinatorEpoch), numberText(producer.LastSequence), numberText(producer.LastTimestamp), start})
	}
	printTransactions(terminal.Out, "ProducerId ProducerEpoch LatestCoordinatorEpoch LastSequence LastTimestamp CurrentTransactionStartOffset", rows)
	return nil
}

func toolAbortsTransaction(ctx context.Context, _ Terminal, args *arguments, client *admin.Client) error {
	p := cluster.TopicPartition{Topic: args.text("topic"), Partition: int32(args.number("partition", 0))}
	markers := kadm.TxnMarkers{Topics: kadm.TopicsSet{}}
	markers.Topics.Add(p.Topic, p.Partition)
	switch {
	case args.has("start-offset"):
		producers, err := activeProducers(ctx, client, []cluster.TopicPartition{p}, args)
		if err != nil {
			return failedTo("validate producer state for partition "+p.String(), err)
		}
		start := args.number("start-offset", 0)
		i := slices.IndexFunc(producers, func(producer partitionProducer) bool { return producer.CurrentTxnStartOffset == start && start >= 0 })
		if i < 0 {
			return fmt.Errorf("Could not find any open transactions starting at offset %d on partition %s", start, p)
		}
		markers.ProducerID, markers.ProducerEpoch, markers.CoordinatorEpoch = producers[i].ProducerID, int16(producers[i].ProducerEpoch), producers[i].CoordinatorEpoch
	case !args.has("producer-id"):
		return errors.New("The transaction to abort must be identified either with --start-offset (for brokers on 3.0 or above) or with --producer-id, --producer-epoch, and --coordinator-epoch (for older brokers)")
	default:
		for _, name := range []string{"producer-epoch", "coordinator-epoch"} {
			if !args.has(name) {
				return fmt.Errorf("Missing required argument --%s", name)
			}
		}
		markers.ProducerID, markers.ProducerEpoch = args.number("producer-id", 0), int16(args.number("producer-epoch", 0))
		markers.CoordinatorEpoch = int32(args.number("coordinator-epoch", 0))
	}
	markers.CoordinatorEpoch = max(markers.CoordinatorEpoch, 0) // -1: no transaction of this producer has ended
	responses, err := client.WriteTxnMarkers(ctx, markers)
	if err == nil {
		err = responses[markers.ProducerID].Topics[p.Topic].Partitions[p.Partition].Err
	}
	if err != nil {
		return failedTo("abort the transaction of producer "+numberText(markers.ProducerID)+" on partition "+p.String(), err)
	}
	return nil
}

func toolFindsHanging(ctx context.Context, terminal Terminal, args *arguments, client *admin.Client) error {
	if !args.has("topic") && !args.has("broker-id") {
		if args.has("partition") {
			return errors.New("The --partition argument requires --topic to be provided")
		}
		return errors.New("The `find-hanging` command requires either --topic or --broker-id to limit the scope of the search")
	}
	partitions, err := searched(ctx, client, args)
	if err != nil {
		return err
	}
	var producers []partitionProducer
	if len(partitions) > 0 {
		if producers, err = activeProducers(ctx, client, partitions, args); err != nil {
			return failedTo(fmt.Sprintf("describe producers for %d partitions", len(partitions)), err)
		}
	}
	longest := time.Duration(args.number("max-transaction-timeout", 15)) * time.Minute
	var rows [][]string
	for _, producer := range producers {
		lasted := time.Since(time.UnixMilli(producer.LastTimestamp))
		if producer.CurrentTxnStartOffset < 0 || lasted <= longest {
			continue
		}
		if known, err := isCoordinated(ctx, client, producer); err != nil {
			return err
		} else if known {
			continue
		}
		rows = append(rows, []string{
			producer.partition.Topic, numberText(producer.partition.Partition), numberText(producer.ProducerID), numberText(producer.ProducerEpoch),
			numberText(producer.CoordinatorEpoch), numberText(producer.CurrentTxnStartOffset), numberText(producer.LastTimestamp), numberText(int64(lasted.Minutes())),
		})
	}
	printTransactions(terminal.Out, "Topic Partition ProducerId ProducerEpoch CoordinatorEpoch StartOffset LastTimestamp Duration(min)", rows)
	return nil
}

// searched returns the partitions of --topic, --partition and --broker-id.
func searched(ctx context.Context, client *admin.Client, args *arguments) ([]cluster.TopicPartition, error) {
	if args.has("partition") {
		return []cluster.TopicPartition{{Topic: args.text("topic"), Partition: int32(args.number("partition", 0))}}, nil
	}
	var names []string
	if args.has("topic") {
		names = append(names, args.text("topic"))
	}
	metadata, err := client.Metadata(ctx, names...)
	if err != nil {
		return nil, failedTo("describe topics", err)
	}
	var partitions []cluster.TopicPartition
	for _, topic := range metadata.Topics.Sorted() {
		if topic.Err != nil {
			return nil, failedTo("describe 1 topics", topic.Err)
		}
		for _, p := range topic.Partitions.Sorted() {
			if !args.has("broker-id") || slices.Contains(p.Replicas, int32(args.number("broker-id", 0))) {
				partitions = append(partitions, cluster.TopicPartition{Topic: topic.Topic, Partition: p.Partition})
			}
		}
	}
	return partitions, nil
}

// isCoordinated reports whether a coordinator knows of a producer's transaction on a partition, and will end it.
func isCoordinated(ctx context.Context, client *admin.Client, producer partitionProducer) (bool, error) {
	listed, err := client.ListTransactions(ctx, []int64{producer.ProducerID}, nil)
	if err != nil {
		return false, failedTo("list transactions for 1 producers", err)
	}
	for _, t := range listed {
		if t.ProducerID != producer.ProducerID {
			continue
		}
		described, err := client.DescribeTransactions(ctx, t.TxnID)
		if err == nil {
			err = described[t.TxnID].Err
		}
		if errors.Is(err, kerr.TransactionalIDNotFound) {
			return false, nil
		}
		if err != nil {
			return false, failedTo("describe 1 transactions", err)
		}
		return described[t.TxnID].Topics.Lookup(producer.partition.Topic, producer.partition.Partition), nil
	}
	return false, nil
}
