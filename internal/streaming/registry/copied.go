package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
)

// pathCopied has a copyNote, as JSON, if the cluster's znodes are a clone or a restored backup.
const pathCopied = "/understudy/copied"

// copyNote tells apart two clusters that began with the same backup, whose ensembles have the same mark.
type copyNote struct {
	Mark   string `json:"mark"`
	TimeMs int64  `json:"time_ms"` // when a broker first saw the mark
}

// CopiedAt returns since when the cluster is known to be a clone or a restored backup, or 0 for an original. All brokers
// get the same time, until the ensemble is copied again.
func (r *Registry) CopiedAt(ctx context.Context, nowMs int64) (int64, error) {
	read := r.do(ctx, zkclient.Op{Code: jute.OpGetData, Path: jute.CopyMarkPath, Absolute: true})
	if read.Err != nil && !errors.Is(read.Err, ErrNoNode) && !errors.Is(read.Err, jute.NoAuth) {
		return 0, fmt.Errorf("read %s: %w", jute.CopyMarkPath, read.Err)
	}
	mark := string(read.Data)
	marked := strings.HasPrefix(mark, jute.CopyMarkPrefix)
	var note copyNote
	renew := func(data []byte) ([]byte, error) {
		if readable := json.Unmarshal(data, &note) == nil; readable && (!marked || note.Mark == mark) {
			return nil, nil
		}
		note = copyNote{mark, nowMs}
		return json.Marshal(note)
	}
	err := r.update(ctx, pathCopied, renew)
	if errors.Is(err, ErrNoNode) {
		if !marked {
			return 0, nil
		}
		if err = r.ensure(ctx, []string{pathOwn, pathCopied}); err == nil {
			err = r.update(ctx, pathCopied, renew)
		}
	}
	return note.TimeMs, err
}
