package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"understudy/internal/coordination/zkclient"
)

// PathMigration says how far ZooKeeper follows the metadata log of a KRaft controller (KIP-866).
const PathMigration = "/migration"

// HasKRaftController reports whether a KRaft controller has taken the cluster over.
//
// /controller alone decides that. A KRaft controller makes the znode persistent before it copies any metadata, and a
// successor replaces it in one transaction. So it remains after the migration, also when those controllers are down.
// Only an operator's rollback deletes it, and then Apache's brokers elect a controller, whatever /migration says.
func (r *Registry) HasKRaftController(ctx context.Context) (bool, error) {
	_, _, kraftEpoch, err := r.controller(ctx, false)
	if errors.Is(err, ErrMalformed) { // not KRaft's work
		return false, nil
	}
	return kraftEpoch >= 0, err
}

// HasMigrated reports whether a KRaft controller has copied the metadata at some time. Until then, /migration is
// missing, empty, or has the offset -1.
func (r *Registry) HasMigrated(ctx context.Context) (bool, error) {
	read := r.do(ctx, zkclient.GetData(PathMigration, false))
	if read.Err != nil && !errors.Is(read.Err, ErrNoNode) {
		return false, fmt.Errorf("read %s: %w", PathMigration, read.Err)
	}
	doc := struct {
		Offset int64 `json:"kraft_metadata_offset"`
	}{-1}
	return json.Unmarshal(read.Data, &doc) == nil && doc.Offset >= 0, nil
}
