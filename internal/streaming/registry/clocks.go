package registry

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
)

// pathClocks has an ephemeral znode for each of our brokers, with its clock at its last write, in decimal milliseconds.
const pathClocks = "/understudy/clocks"

// ExchangeClocks stores a broker's time. It returns the ensemble's time of that write, and what the other brokers have stored.
func (r *Registry) ExchangeClocks(ctx context.Context, id cluster.BrokerID, nowMs int64) (ensembleMs int64, othersMs []int64, err error) {
	stored, err := r.contents(ctx, pathClocks, false)
	if err != nil && !errors.Is(err, ErrNoNode) {
		return 0, nil, err
	}
	path, data := pathClocks+"/"+strconv.Itoa(int(id)), strconv.AppendInt(nil, nowMs, 10)
	ops := []zkclient.Op{zkclient.Create(pathClocks, nil, zkclient.Persistent), zkclient.CreateEphemeral(path, data)}
	for _, one := range stored {
		if one.path == path {
			ops = nil
		} else if ms, err := strconv.ParseInt(string(one.Data), 10, 64); err == nil {
			othersMs = append(othersMs, ms)
		}
	}
	written := r.doAll(ctx, append(ops, zkclient.SetData(path, data, AnyVersion)))[len(ops)]
	if written.Err != nil {
		return 0, nil, fmt.Errorf("write %s: %w", path, written.Err)
	}
	return written.Stat.Mtime, othersMs, nil
}
