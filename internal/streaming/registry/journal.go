package registry

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// The znodes of the election journal. Apache's servers and tools do not know them.
const (
	pathOwn          = "/understudy"
	PathElections    = "/understudy/elections"
	pathElectLeaders = "/understudy/elections/leaders"
)

func electionsPath(slot int) string { return PathElections + "/" + strconv.Itoa(slot) }

// WriteElections writes a wave to its znode, in place of the oldest wave.
func (r *Registry) WriteElections(ctx context.Context, fence *Fence, wave *journal.Wave) error {
	return r.put(ctx, fence, electionsPath(wave.Slot()), wave.Encode())
}

// WriteLeaders writes the leader of each partition. written has the pages of the caller's last call, which returned them.
// The record comes after its pages, and only those that have changed are written.
func (r *Registry) WriteLeaders(ctx context.Context, fence *Fence, leaders *journal.Leaders, written [][]byte) ([][]byte, error) {
	record, pages := leaders.Encode()
	for i, page := range pages {
		if written != nil && bytes.Equal(page, written[i]) {
			continue
		}
		if err := r.put(ctx, fence, pathElectLeaders+"/"+strconv.Itoa(i), page); err != nil {
			return nil, err
		}
	}
	return pages, r.put(ctx, fence, pathElectLeaders, record)
}

// put writes a znode of the journal. If the znode does not exist, put creates it with its parents.
func (r *Registry) put(ctx context.Context, fence *Fence, path string, data []byte) error {
	set := Op{Kind: OpSet, Path: path, Data: data, Version: AnyVersion}
	if err := r.Execute(ctx, fence, []Op{set})[0].Err; !errors.Is(err, ErrNoNode) {
		return err
	}
	ops := []Op{{Kind: OpCreate, Path: pathOwn}, {Kind: OpCreate, Path: PathElections}}
	if strings.HasPrefix(path, pathElectLeaders+"/") {
		ops = append(ops, Op{Kind: OpCreate, Path: pathElectLeaders, Data: journal.NoLeaders()})
	}
	results := r.Execute(ctx, fence, append(ops, Op{Kind: OpCreate, Path: path, Data: data}))
	return results[len(results)-1].Err
}

// Journal reads the waves that the journal still has, and the last record of all leaders.
func (r *Registry) Journal(ctx context.Context) (*journal.Journal, error) {
	j := &journal.Journal{}
	listing := r.Execute(ctx, nil, []Op{{Kind: OpChildren, Path: PathElections}})[0]
	if errors.Is(listing.Err, ErrNoNode) {
		return j, nil
	}
	if listing.Err != nil {
		return nil, fmt.Errorf("list %s: %w", PathElections, listing.Err)
	}
	j.Began = time.UnixMilli(listing.CtimeMs)
	ops := make([]Op, len(listing.Children))
	for i, name := range listing.Children {
		ops[i] = Op{Kind: OpGet, Path: PathElections + "/" + name}
	}
	for i, result := range r.Execute(ctx, nil, ops) {
		switch {
		case errors.Is(result.Err, ErrNoNode):
			continue
		case result.Err != nil:
			return nil, fmt.Errorf("read %s: %w", ops[i].Path, result.Err)
		}
		var err error
		if ops[i].Path == pathElectLeaders {
			j.Leaders, err = journal.DecodeLeaders(result.Data, result.Mzxid)
		} else {
			err = j.Add(result.Data, result.Mzxid)
		}
		if err != nil {
			r.logger.Warn("ignoring a record of the journal", "path", ops[i].Path, "error", err)
		}
	}
	if !j.Leaders.Paged {
		return j, nil
	}
	pages, err := r.contents(ctx, pathElectLeaders, false)
	if err != nil && !errors.Is(err, ErrNoNode) {
		return nil, err
	}
	for i := range pages {
		if err := j.Leaders.AddPage(pages[i].Data); err != nil {
			r.logger.Warn("ignoring a record of the journal", "path", pages[i].path, "error", err)
		}
	}
	return j, nil
}

// States reads the states of partitions, with the times of their znodes. It leaves out deleted
// partitions.
func (r *Registry) States(ctx context.Context, partitions []cluster.TopicPartition) ([]journal.State, error) {
	ops := make([]Op, len(partitions))
	for i, tp := range partitions {
		ops[i] = Op{Kind: OpGet, Path: StatePath(tp)}
	}
	var states []journal.State
	for i, result := range r.Execute(ctx, nil, ops) {
		if errors.Is(result.Err, ErrNoNode) {
			continue
		}
		if result.Err != nil {
			return nil, fmt.Errorf("read %s: %w", ops[i].Path, result.Err)
		}
		state, err := DecodePartitionState(partitions[i], result.Data, result.Version)
		if err != nil {
			r.logger.Error("ignoring an unreadable partition state", "partition", partitions[i], "error", err)
			continue
		}
		states = append(states, journal.State{
			Partition: partitions[i], PartitionState: state, Created: result.Czxid,
			CreatedAt: time.UnixMilli(result.CtimeMs), ChangedAt: time.UnixMilli(result.MtimeMs),
		})
	}
	return states, nil
}

// PresentStates is States with a result that is no older than the call.
func (r *Registry) PresentStates(ctx context.Context, partitions []cluster.TopicPartition) ([]journal.State, error) {
	return r.Synced().States(ctx, partitions)
}

// Overview reads the state of the cluster and the journal. The reads are not atomic: the result may
// have a part of a concurrent change.
func (r *Registry) Overview(ctx context.Context) (*journal.Overview, error) {
	o := &journal.Overview{}
	var err error
	if o.Controller, err = r.Controller(ctx, false); err != nil {
		return nil, err
	}
	if o.Brokers, err = r.Brokers(ctx, false); err != nil {
		return nil, err
	}
	topics, err := r.Topics(ctx, false)
	if err != nil && !errors.Is(err, ErrNoNode) { // no broker has created the znode yet
		return nil, err
	}
	assignments, err := r.TopicAssignments(ctx, topics, false)
	if err != nil {
		return nil, err
	}
	var partitions []cluster.TopicPartition
	for topic, assignment := range assignments {
		for number := range assignment.Partitions {
			partitions = append(partitions, cluster.TopicPartition{Topic: topic, Partition: number})
		}
	}
	slices.SortFunc(partitions, cluster.TopicPartition.Compare)
	if o.States, err = r.States(ctx, partitions); err != nil {
		return nil, err
	}
	for i := range o.States {
		tp := o.States[i].Partition
		o.States[i].Replicas = assignments[tp.Topic].Partitions[tp.Partition].Replicas
	}
	kept, err := r.Journal(ctx) // after the states, to include the elections that led to them
	if err != nil {
		return nil, err
	}
	view, err := r.Health(ctx)
	if err != nil {
		return nil, err
	}
	o.Unresponsive, o.Sick = view.Verdict, view.Sick
	if o.Unreachable, err = r.Unreachable(ctx); err != nil {
		return nil, err
	}
	if o.Displaced, err = r.DisplacedAddresses(ctx); err != nil {
		return nil, err
	}
	if o.ClusterID, err = r.KnownClusterID(ctx); err != nil {
		return nil, err
	}
	o.At, o.Began = time.Now(), kept.Began
	o.Waves = append(kept.Waves, kept.Missed(o.States)...)
	return o, nil
}
