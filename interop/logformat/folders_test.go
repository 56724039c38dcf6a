package logformat

import (
	"bytes"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"understudy/internal/checks/folders"
	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
	"understudy/internal/tools/fleet"
)

var program string

func TestMain(m *testing.M) { foreign.RunWith(m, &program) }

// TestFoldersAfterMishaps starts Apache's broker and ours with the same damaged folders, each in a log directory of its own.
// A consumer of ours must get every batch that a consumer of Apache's gets.
func TestFoldersAfterMishaps(t *testing.T) {
	apache := foreign.Apache(t)
	sample := sampleOfFolders(t)
	f := harness.StartFleet(t, fleet.Options{
		Binary: program, Dir: t.TempDir(), Members: 1, Brokers: 1, StartTimeout: 4 * harness.MaxWait,
		BrokerProperties: map[string]string{"log.cleaner.enable": "false", "log.retention.ms": "-1", "controlled.shutdown.enable": "false"},
	})
	broker, ours := f.Brokers[0], f.Brokers[0].Program()
	createTopics(t, f, sample)
	harness.Stop(t, broker)
	startWith := func(program *fleet.Program) *kgo.Client {
		must.NoError(t, broker.Set("log.dirs", strings.Join(writeFolders(t, sample), ",")))
		broker.Use(program)
		harness.Start(t, broker)
		return harness.Client(t, kgo.SeedBrokers(f.Bootstrap()...), kgo.MaxVersions(kversion.V3_0_0())) // it names topics
	}

	client := startWith(apache)
	wanted, whole := make([][]cluster.Offset, len(sample)), 0
	for i, p := range sample {
		harness.Until(t, fmt.Sprint("Apache's broker leads ", p.Case), func() (err error) {
			wanted[i], err = p.consume(t, client)
			return err
		})
		if len(wanted[i]) >= len(p.Kept) {
			whole++
		}
	}
	harness.Stop(t, broker)

	client = startWith(ours)
	more := 0
	for i, p := range sample {
		var got []cluster.Offset
		harness.Until(t, fmt.Sprint("our broker serves ", p.Case), func() (err error) { // it first asks for copies of what is missing
			got, err = p.consume(t, client)
			lacks := func(offset cluster.Offset) bool { return p.isKept(offset) && !slices.Contains(got, offset) }
			if err == nil && slices.ContainsFunc(wanted[i], lacks) {
				err = fmt.Errorf("it serves %v, and Apache's %v", got, wanted[i])
			}
			return err
		})
		if len(got) > len(wanted[i]) {
			more++
		}
	}
	t.Logf("%d folders; Apache's broker serves %d whole, and ours serves more of %d", len(sample), whole, more)
	if whole == 0 || whole == len(sample) {
		t.Error("the sample compares nothing")
	}
}

// partition is a case under the name that it has in the broker. Its topic is named after its kind.
type partition struct {
	folders.Case
	number int32
}

// sampleOfFolders returns every few of the cases that Apache's broker can start with.
func sampleOfFolders(t *testing.T) (sample []partition) {
	const singlesStep, pairsStep = 5, 11
	counts := map[folders.Kind]int32{}
	seen := map[int]int{}
	for _, stopped := range folders.All(t) {
		for _, c := range stopped.Cases() {
			losesCheckpoints := c.Has(folders.Moved, folders.CheckpointsGone, folders.CheckpointsOld)
			onlyInMemory := c.Has(folders.Linked, folders.Dangling, folders.NearlyFull, folders.Full) // writeFolders copies content
			if onlyInMemory || c.Start() > 0 || !apacheStarts(c) || len(c.Mishaps) == 2 && !(losesCheckpoints && c.Harms(".log")) {
				continue
			}
			seen[len(c.Mishaps)]++
			step := []int{1, singlesStep, pairsStep}[len(c.Mishaps)]
			if seen[len(c.Mishaps)]%step == 0 || len(c.Mishaps) == 1 && losesCheckpoints {
				sample = append(sample, partition{c, counts[c.Kind]})
				counts[c.Kind]++
			}
		}
	}
	return sample
}

// apacheStarts leaves out the cases in which Apache's broker needs a store, gives up the log directory, or exits: with a text
// file that does not parse, or with damage in what it reads without a recovery.
func apacheStarts(c folders.Case) bool {
	recovers := !c.Clean || c.Has(folders.Moved)
	return c.Kind != folders.Tiered && !slices.ContainsFunc(c.Mishaps, func(m folders.Mishap) bool {
		switch {
		case m.Harm == folders.Missing, m.Harm == folders.Overlapping, m.File == "":
			return false
		case strings.HasSuffix(m.File, ".log"):
			return !recovers && m.File == folders.SegmentName(c.Bases[len(c.Bases)-1])
		}
		return !strings.HasSuffix(m.File, ".snapshot") && !strings.HasSuffix(m.File, ".deleted")
	})
}

func createTopics(t *testing.T, f *fleet.Fleet, sample []partition) {
	admin := kadm.NewClient(harness.Client(t, kgo.SeedBrokers(f.Bootstrap()...)))
	counts := map[folders.Kind]int32{}
	for _, p := range sample {
		counts[p.Kind]++
	}
	for kind, count := range counts {
		policy := "delete"
		if kind == folders.Compacted {
			policy = "compact"
		}
		harness.CreateTopics(t, admin, count, 1, map[string]*string{"cleanup.policy": &policy}, string(kind))
	}
}

// writeFolders returns a new log directory for each partition. It leaves out the identities of directory and topic.
func writeFolders(t *testing.T, sample []partition) (dirs []string) {
	root := t.TempDir()
	for i, p := range sample {
		disk, dir := p.Disk(t), filepath.Join(root, fmt.Sprint(i))
		folder := filepath.Join(dir, fmt.Sprintf("%s-%d", p.Kind, p.number))
		must.NoError(t, os.MkdirAll(folder, 0o755))
		for from, to := range map[string]string{p.Folder(): folder, path.Dir(p.Folder()): dir} {
			for _, name := range folders.Files(disk, from) {
				if name == "meta.properties" || name == "partition.metadata" {
					continue
				}
				data, err := vfs.ReadFile(disk, path.Join(from, name))
				must.NoError(t, err)
				if slices.Contains(folders.Checkpoints, name) {
					data = bytes.Replace(data, fmt.Appendf(nil, "\n%s 0 ", folders.Partition.Topic), fmt.Appendf(nil, "\n%s %d ", p.Kind, p.number), 1)
				}
				must.NoError(t, os.WriteFile(filepath.Join(to, name), data, 0o644))
			}
		}
		dirs = append(dirs, dir)
	}
	return dirs
}

// isKept reports whether the log had a batch at its stop. A second copy can bring back others, which a cleaner has deleted.
func (p partition) isKept(offset cluster.Offset) bool {
	return slices.Contains(folders.Offsets(p.Kept), offset)
}

// consume returns the base offsets of the batches that a consumer reads, up to the first error or the first batch that is not
// as it was written. It returns an error while the broker does not lead.
func (p partition) consume(t *testing.T, client *kgo.Client) (got []cluster.Offset, err error) {
	at, err := p.start(t, client)
	if err != nil {
		return nil, err
	}
	for {
		data, err := p.fetch(t, client, at)
		if err != nil {
			return nil, err
		}
		before := at
		for batch, err := range record.All(data) {
			if err != nil { // a response can end within a batch
				break
			}
			written := slices.ContainsFunc(p.Written, func(other record.Batch) bool { return bytes.Equal(other, batch) })
			if !written && batch.Count() > 0 {
				return got, nil
			}
			if written && batch.BaseOffset() >= at {
				got = append(got, batch.BaseOffset())
			}
			at = max(at, batch.NextOffset())
		}
		if at == before {
			return got, nil
		}
	}
}

func (p partition) start(t *testing.T, client *kgo.Client) (cluster.Offset, error) {
	const earliest = -2
	wanted := kmsg.NewListOffsetsRequestTopicPartition()
	wanted.Partition = p.number
	wanted.Timestamp = earliest
	request := kmsg.NewPtrListOffsetsRequest()
	request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: string(p.Kind), Partitions: []kmsg.ListOffsetsRequestTopicPartition{wanted}}}
	response, err := request.RequestWith(harness.Limited(t), client.Broker(1))
	if err != nil {
		return 0, err
	}
	answer := response.Topics[0].Partitions[0]
	return cluster.Offset(answer.Offset), kerr.ErrorForCode(answer.ErrorCode)
}

// fetch returns no batches at the end of the log, and if the broker refuses the offset.
func (p partition) fetch(t *testing.T, client *kgo.Client, from cluster.Offset) ([]byte, error) {
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.Partition = p.number
	wanted.FetchOffset = int64(from)
	wanted.PartitionMaxBytes = 1 << 20
	request := kmsg.NewPtrFetchRequest()
	request.Topics = []kmsg.FetchRequestTopic{{Topic: string(p.Kind), Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
	response, err := request.RequestWith(harness.Limited(t), client.Broker(1))
	if err != nil {
		return nil, err
	}
	if len(response.Topics) != 1 {
		return nil, fmt.Errorf("the response has no topic: %w", kerr.ErrorForCode(response.ErrorCode))
	}
	answer := response.Topics[0].Partitions[0]
	switch answer.ErrorCode {
	case kerr.NotLeaderForPartition.Code, kerr.UnknownTopicOrPartition.Code:
		return nil, kerr.ErrorForCode(answer.ErrorCode)
	}
	return answer.RecordBatches, nil
}
