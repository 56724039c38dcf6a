package registry

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
)

// pathClocks has an ephemeral znode for each of our brokers, with its clock at its last write, in decimal milliseconds.
const pathClocks = "/understudy/clocks"

// otherClocksMax is how many other brokers' clocks one broker reads.
const otherClocksMax = 16

// ExchangeClocks stores a broker's time. It returns the ensemble's time of that write, and what other brokers have stored.
func (r *Registry) ExchangeClocks(ctx context.Context, id cluster.BrokerID, nowMs int64) (ensembleMs int64, othersMs []int64, err error) {
	ids, err := r.brokersBelow(ctx, pathClocks)
	if err != nil {
		return 0, nil, err
	}
	pathOf := func(id cluster.BrokerID) string { return pathClocks + "/" + strconv.Itoa(int(id)) }
	path, data := pathOf(id), strconv.AppendInt(nil, nowMs, 10)
	var reads []Op
	for _, other := range sampleOfOthers(ids, id) {
		reads = append(reads, Op{Kind: OpGet, Path: pathOf(other)})
	}
	for i, result := range r.Execute(ctx, nil, reads) {
		if result.Err != nil && !errors.Is(result.Err, ErrNoNode) {
			return 0, nil, fmt.Errorf("read %s: %w", reads[i].Path, result.Err)
		}
		if ms, err := strconv.ParseInt(string(result.Data), 10, 64); err == nil {
			othersMs = append(othersMs, ms)
		}
	}
	var ops []zkclient.Op
	if !slices.Contains(ids, id) {
		ops = []zkclient.Op{zkclient.Create(pathClocks, nil, zkclient.Persistent), zkclient.CreateEphemeral(path, data)}
	}
	written := r.doAll(ctx, append(ops, zkclient.SetData(path, data, AnyVersion)))[len(ops)]
	if written.Err != nil {
		return 0, nil, fmt.Errorf("write %s: %w", path, written.Err)
	}
	return written.Stat.Mtime, othersMs, nil
}

// sampleOfOthers does not choose by the order of ids, which often follows zones and machines.
func sampleOfOthers(ids []cluster.BrokerID, self cluster.BrokerID) []cluster.BrokerID {
	others := slices.DeleteFunc(slices.Clone(ids), func(id cluster.BrokerID) bool { return id == self })
	rand.New(rand.NewPCG(uint64(self), 0)).Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	return others[:min(len(others), otherClocksMax)]
}
