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

// KRaftZnode returns the path of a znode which shows that a KRaft controller has taken the cluster
// over, or "". /migration alone does not: it is empty, or has the offset -1, until that controller
// has copied the metadata.
func (r *Registry) KRaftZnode(ctx context.Context) (string, error) {
	paths := []string{PathController, PathMigration}
	for i, result := range r.doAll(ctx, []zkclient.Op{zkclient.GetData(paths[0], false), zkclient.GetData(paths[1], false)}) {
		if result.Err != nil && !errors.Is(result.Err, ErrNoNode) {
			return "", fmt.Errorf("read %s: %w", paths[i], result.Err)
		}
		doc := struct {
			ControllerEpoch int32 `json:"kraftControllerEpoch"`
			MetadataOffset  int64 `json:"kraft_metadata_offset"`
		}{-1, -1}
		if json.Unmarshal(result.Data, &doc) == nil && (doc.ControllerEpoch >= 0 || doc.MetadataOffset >= 0) {
			return paths[i], nil
		}
	}
	return "", nil
}
