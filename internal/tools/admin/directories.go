package admin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

const (
	// CordonedLogDirs lists the log directories of a broker that get no new replicas, or is * (KIP-1066).
	CordonedLogDirs = "cordoned.log.dirs"
	directoryRate   = "replica.alter.log.dirs.io.max.bytes.per.second"
)

// Stored is a replica on its broker's disks.
type Stored struct {
	Directory, Future  string // Future is the log directory to which it moves, or ""
	Bytes, FutureBytes int64
}

// Storage is what brokers have in their log directories.
type Storage struct {
	Replicas    map[cluster.TopicPartition]map[int32]Stored // by broker
	Directories map[int32][]balance.Directory               // those that work
	Failed      []int32                                     // the brokers that have others, too
}

// ReadStorage describes some partitions, or all for nil. With an error, some brokers are missing.
func ReadStorage(ctx context.Context, client *Client, partitions kadm.TopicsSet) (*Storage, error) {
	var tags []uint32
	if partitions == nil { // only plans need it
		tags = []uint32{cluster.DiskSpaceTag}
	}
	described := describeLogDirs(ctx, client, partitions, tags...)
	dirs, err := decodeLogDirs(described)
	s := &Storage{Replicas: map[cluster.TopicPartition]map[int32]Stored{}, Directories: map[int32][]balance.Directory{}}
	spaces := decodeSpaces(described)
	for _, dir := range dirs {
		if dir.Err != nil {
			s.Failed = append(s.Failed, dir.Broker)
			continue
		}
		var space *cluster.DiskSpace
		if at := slices.IndexFunc(spaces, func(of DirSpace) bool { return of.Broker == dir.Broker && of.Dir == dir.Dir }); at >= 0 {
			space = &spaces[at].DiskSpace
		}
		s.Directories[dir.Broker] = balance.AppendDirectory(s.Directories[dir.Broker], dir.Dir, dir.TotalBytes, dir.UsableBytes, dir.Size(), space)
		for _, replica := range dir.Replicas {
			p := replica.TopicPartition
			if s.Replicas[p] == nil {
				s.Replicas[p] = map[int32]Stored{}
			}
			stored := s.Replicas[p][dir.Broker]
			if replica.IsFuture {
				stored.Future, stored.FutureBytes = dir.Dir, replica.Size
			} else {
				stored.Directory, stored.Bytes = dir.Dir, replica.Size
			}
			s.Replicas[p][dir.Broker] = stored
		}
	}
	return s, err
}

// Moves reports whether a replica of a partition moves to another log directory.
func (s *Storage) Moves(p cluster.TopicPartition) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.Replicas[p])), func(stored Stored) bool { return stored.Future != "" })
}

// Size returns the bytes of a partition's largest replica.
func (s *Storage) Size(p cluster.TopicPartition) (bytes int64) {
	for _, stored := range s.Replicas[p] {
		bytes = max(bytes, stored.Bytes)
	}
	return bytes
}

// ClaimForMoves takes the room that the copies under way still need, between brokers and between log directories.
func (s *Storage) ClaimForMoves(moves map[cluster.TopicPartition]Partition) {
	for _, p := range slices.SortedFunc(maps.Keys(s.Replicas), cluster.TopicPartition.Compare) {
		for id, stored := range s.Replicas[p] {
			if stored.Future != "" {
				balance.Claim(s.Directories[id], stored.Future, s.Size(p)-stored.FutureBytes)
			}
		}
		for _, id := range moves[p].Adding {
			if stored := s.Replicas[p][id]; stored.Future == "" {
				balance.Claim(s.Directories[id], stored.Directory, s.Size(p)-stored.Bytes)
			}
		}
	}
}

// FullDisks returns the brokers on whose full disks a move makes room, and those for whose full disks it may wait: a move
// usually ends only when all replicas of its target are in sync.
func (s *Storage) FullDisks(move *balance.Move) (relieved, awaited []int32) {
	stored := s.Replicas[move.Of()]
	for i, id := range move.To {
		path := stored[id].Directory
		if move.Directories != nil && move.Directories[i] != balance.AnyDirectory {
			path = move.Directories[i]
		}
		if balance.IsFull(s.Directories[id], path) {
			awaited = append(awaited, id)
		}
	}
	for _, id := range move.From {
		if balance.IsFull(s.Directories[id], stored[id].Directory) && !slices.Contains(awaited, id) {
			relieved = append(relieved, id)
		}
	}
	return relieved, awaited
}

// MoveDirectories begins the moves between log directories of a plan, or takes them back. A broker that has no replica yet
// notes the directory for it.
func MoveDirectories(ctx context.Context, client *Client, moves []balance.Move) error {
	requests := map[int32]kadm.AlterReplicaLogDirsReq{}
	for _, move := range moves {
		for i, dir := range move.Directories {
			if request := requests[move.To[i]]; dir != balance.AnyDirectory {
				request.Add(dir, kadm.TopicsSet{move.Topic: {move.Partition: {}}})
				requests[move.To[i]] = request
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(requests)) {
		responses, err := client.AlterBrokerReplicaLogDirs(ctx, id, requests[id])
		for _, r := range responses.Sorted() {
			if r.Err != nil && !errors.Is(r.Err, kerr.ReplicaNotAvailable) {
				err = errors.Join(err, fmt.Errorf("move %s-%d to %s on broker %d: %w", r.Topic, r.Partition, r.Dir, id, r.Err))
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// LimitDirectoryMoves limits the bytes per second that a broker copies between its log directories.
func LimitDirectoryMoves(ctx context.Context, client *Client, broker int32, rate int64) error {
	return applySettings(ctx, client, broker, map[string]string{directoryRate: strconv.FormatInt(rate, 10)})
}

// Cordon closes a broker that runs to new replicas.
func Cordon(ctx context.Context, client *Client, broker int32) error {
	return applySettings(ctx, client, broker, map[string]string{CordonedLogDirs: "*"})
}

// applySettings is changeSettings, and gives the broker the time to apply the changes: it learns of them through the
// ensemble. The wait ends early if the broker does not show the settings.
func applySettings(ctx context.Context, client *Client, broker int32, changes map[string]string) error {
	if err := changeSettings(ctx, client, Resource{"broker", strconv.Itoa(int(broker))}, changes); err != nil || len(changes) == 0 {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, BrokerTimeout)
	defer cancel()
	for {
		settings, _, _ := brokerSettings(ctx, client, []int32{broker})
		own, answered := settings[broker]
		if !answered || !slices.ContainsFunc(slices.Collect(maps.Keys(changes)), func(key string) bool {
			return !own[key].Sensitive && written(own[key], kmsg.ConfigSourceDynamicBrokerConfig) != changes[key]
		}) {
			return nil
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return nil
		}
	}
}

// Cordons has the entries of cordoned.log.dirs of the brokers that are known to have this key. Apache's 3.9 has not.
type Cordons map[int32][]string

// ReadCordons asks some brokers.
func ReadCordons(ctx context.Context, client *Client, brokers []int32) Cordons {
	settings, _, _ := brokerSettings(ctx, client, brokers)
	return cordonsOf(settings)
}

func cordonsOf(settings map[int32]map[string]kadm.Config) Cordons {
	cordons := Cordons{}
	for id, own := range settings {
		if setting, known := own[CordonedLogDirs]; known && !setting.Sensitive {
			cordons[id] = entriesOf(setting)
		}
	}
	return cordons
}

// entriesOf splits a setting that is a list.
func entriesOf(setting kadm.Config) (entries []string) {
	for entry := range strings.SplitSeq(setting.MaybeValue(), ",") {
		if entry = strings.TrimSpace(entry); entry != "" {
			entries = append(entries, entry)
		}
	}
	return entries
}

// Has reports whether a log directory of a broker is cordoned. With "", it reports whether the entry is *.
func (c Cordons) Has(broker int32, dir string) bool {
	return slices.ContainsFunc(c[broker], func(name string) bool { // which can be relative
		return name == "*" || path.Clean(dir) == path.Clean(name) || !path.IsAbs(name) && strings.HasSuffix(dir, path.Join("/", name))
	})
}

// CordonStopped closes a broker that does not run to new replicas.
func CordonStopped(ctx context.Context, to Connection, broker int32) error {
	return alterStopped(ctx, to, broker, func(settings map[string]string) { settings[CordonedLogDirs] = "*" })
}

// alterStopped changes the settings of a broker that does not run. No other broker can do that, so they are written to the
// ensemble.
func alterStopped(ctx context.Context, to Connection, id int32, edit func(map[string]string)) error {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	ensemble, err := to.LocateEnsemble(ctx)
	if err != nil {
		return err
	}
	session, err := ensemble.Connect(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = session.Close() }() // otherwise the session ends by its timeout
	stored := registry.New(session, slog.New(slog.DiscardHandler))
	before, err := stored.BrokerConfig(ctx, cluster.BrokerID(id))
	after := map[string]string{}
	maps.Copy(after, before)
	if edit(after); err != nil || maps.Equal(before, after) {
		return err
	}
	return stored.UpdateEntityConfig(ctx, "brokers", strconv.Itoa(int(id)), edit)
}

// Cordoned returns the running brokers all of whose log directories are closed to new replicas.
func (s *ClusterState) Cordoned() (ids []int32) {
	cordons := cordonsOf(s.Settings)
	for _, id := range s.Brokers {
		dirs := entriesOf(s.Settings[id]["log.dirs"])
		if len(dirs) == 0 {
			dirs = entriesOf(s.Settings[id]["log.dir"])
		}
		if len(cordons[id]) > 0 && !slices.ContainsFunc(dirs, func(dir string) bool { return !cordons.Has(id, dir) }) {
			ids = append(ids, id)
		}
	}
	return ids
}
