package registry

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"understudy/internal/streaming/cluster"
)

// pathOurs has a znode for each broker that has run understudy at some time. Apache's servers and tools
// do not know it. Earlier versions count a broker's stops there, and need a number in the znode.
const pathOurs = "/understudy/stops"

// MarkOurs records that a broker runs understudy. Unlike its registration, the mark outlives the process.
func (r *Registry) MarkOurs(ctx context.Context, id cluster.BrokerID) error {
	path := pathOurs + "/" + strconv.Itoa(int(id))
	ops := []Op{{Kind: OpCreate, Path: pathOwn}, {Kind: OpCreate, Path: pathOurs}, {Kind: OpCreate, Path: path, Data: []byte("0")}}
	if err := r.Execute(ctx, nil, ops)[len(ops)-1].Err; err != nil && !errors.Is(err, ErrNodeExists) {
		return fmt.Errorf("create %s: %w", path, err)
	}
	return nil
}

// MarkedOurs returns the brokers that have the mark of MarkOurs.
func (r *Registry) MarkedOurs(ctx context.Context) ([]cluster.BrokerID, error) {
	return r.brokersBelow(ctx, pathOurs)
}

// brokersBelow returns the brokers after which the children of a znode are named; none if it does not exist.
func (r *Registry) brokersBelow(ctx context.Context, path string) (ids []cluster.BrokerID, err error) {
	listing := r.Execute(ctx, nil, []Op{{Kind: OpChildren, Path: path}})[0]
	if listing.Err != nil && !errors.Is(listing.Err, ErrNoNode) {
		return nil, fmt.Errorf("list %s: %w", path, listing.Err)
	}
	for _, name := range listing.Children {
		if id, err := strconv.ParseInt(name, 10, 32); err == nil {
			ids = append(ids, cluster.BrokerID(id))
		}
	}
	return ids, nil
}
