package streaming

import (
	"fmt"
	"math"
	"path"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/registry"
)

// windCounters stops the new cluster, and changes its stored state as a long life would.
//
// The run passes the limits that a counter can pass: 32 bits of offsets, zxids and producer ids, a producer's last epoch, and
// the last number for a znode's children. Other counters end at their limits, in Kafka, too: the epochs of controllers, partitions,
// leaders and groups. Those get just enough room for the run.
func (l *lifetime) windCounters() {
	w := l.source
	l.endProcesses(false)
	room := int32(20 * (len(l.Schedule) + 1))
	high, leaderEpoch := math.MaxInt32-room, cluster.LeaderEpoch(1<<30-room)
	if l.standby != nil { // see plan.State.Floor
		leaderEpoch = cluster.LeaderEpoch(1<<29 - min(room, 1<<15)<<13)
	}

	nodes := map[string]*znode.Imported{}
	root := w.ensemble.export("/", nodes)
	for _, parent := range []string{registry.PathBrokerIDs, registry.PathTopics, registry.PathDeleteTopics} {
		nodes[parent].Stat.Cversion = math.MaxInt32 - 1
	}
	w.check.epoch, w.producerIDs = cluster.ControllerEpoch(high), math.MaxUint32-2
	nodes[registry.PathControllerEpoch].Data, nodes[registry.PathControllerEpoch].Stat.Version = fmt.Append(nil, high), high
	for _, p := range w.check.parts {
		state, stored := p.state(), nodes[registry.StatePath(p.tp)]
		state.LeaderEpoch, state.PartitionEpoch = leaderEpoch, cluster.PartitionEpoch(high)
		stored.Data, stored.Stat.Version = registry.EncodePartitionState(state), high
	}
	w.ensemble.replaceTree(root)

	transaction := kmsg.TxnMetadataValue{ProducerID: 1, ProducerEpoch: math.MaxInt16 - 2, TimeoutMillis: 800, LastUpdateTimestamp: l.clock().UnixMilli()}
	classic := kmsg.GroupMetadataValue{Version: records.GroupValueVersion, ProtocolType: "consumer", Generation: high, CurrentStateTimestamp: l.clock().UnixMilli()}
	offset := records.EncodeOffset(&records.Offset{CommitMs: l.clock().UnixMilli(), ExpireMs: records.NoTimestamp})
	content := map[cluster.TopicPartition][][2][]byte{
		transactionsHome: {{(&kmsg.TxnMetadataKey{TransactionalID: regular}).AppendTo(nil), transaction.AppendTo(nil)}},
		groupsHome: {
			{records.EncodeGroupKey(regular), classic.AppendTo(nil)},
			{records.EncodeOffsetKey(regular, tpOf(0)), offset},
			{records.EncodeConsumerKey(records.ConsumerGroupKey, regular+modern, ""), records.Encode(&records.ConsumerGroup{Epoch: high})},
			{records.EncodeOffsetKey(regular+modern, tpOf(0)), offset},
		},
	}
	start := cluster.Offset(1)<<(31+l.Rand.IntN(2)) - 3
	for _, b := range w.brokers {
		b.onStart = func() {
			for _, log := range b.logs.All() {
				l.refill(log, start, leaderEpoch, content[log.TopicPartition()])
			}
		}
		b.start()
	}
	l.settle()
}

// refill replaces a log's records by some keys and values.
func (l *lifetime) refill(log *commitlog.Log, start cluster.Offset, epoch cluster.LeaderEpoch, content [][2][]byte) {
	if err := log.TruncateFullyAndStartAt(start); err != nil {
		panic(err)
	}
	options := commitlog.AppendOptions{LeaderEpoch: epoch, Origin: commitlog.Coordinator, NowMs: l.clock().UnixMilli()}
	for _, r := range content {
		if _, err := log.AppendLeader(l.batchOf(record.DefaultOptions(), r[0], r[1]), options); err != nil {
			panic(err)
		}
	}
}

// export returns a subtree, and adds its nodes to a map by their paths.
func (c *ensemble) export(at string, nodes map[string]*znode.Imported) *znode.Imported {
	n := &znode.Imported{}
	_, n.Name = path.Split(at)
	n.Data, n.Stat, _ = c.machine.GetData(at)
	n.ACL, _, _ = c.machine.GetACL(at)
	children, _ := c.machine.Children(at)
	for _, name := range children {
		n.Children = append(n.Children, c.export(path.Join(at, name), nodes))
	}
	nodes[at] = n
	return n
}

// replaceTree continues with other nodes, shortly before the last zxid of the epoch.
func (c *ensemble) replaceTree(root *znode.Imported) {
	last := (c.machine.LastZxid() | math.MaxUint32) - jute.Zxid(c.w.Rand.IntN(100))
	for _, machine := range []**znode.Machine{&c.machine, &c.twin} {
		imported, err := znode.Import(root, nil, last)
		if err != nil {
			panic(err)
		}
		*machine = imported
	}
	clear(c.sessions)
	c.order = nil
	c.w.openAdmin()
}
