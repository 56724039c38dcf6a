package registry

import (
	"context"
	"errors"
	"fmt"

	"understudy/internal/platform/kafkaversion"
)

// pathOrigin has the release of Apache's brokers next to which a broker of understudy has last started, such as 2.8.
const pathOrigin = "/understudy/origin"

// SetOrigin stores that release. It follows MarkOurs, which creates the parent.
func (r *Registry) SetOrigin(ctx context.Context, release kafkaversion.Version) error {
	set := Op{Kind: OpSet, Path: pathOrigin, Data: []byte(release.String()), Version: AnyVersion}
	if err := r.Execute(ctx, nil, []Op{{Kind: OpCreate, Path: pathOrigin}, set})[1].Err; err != nil {
		return fmt.Errorf("write %s: %w", pathOrigin, err)
	}
	return nil
}

// Origin returns what SetOrigin has stored, or 0.
func (r *Registry) Origin(ctx context.Context) (kafkaversion.Version, error) {
	result := r.Execute(ctx, nil, []Op{{Kind: OpGet, Path: pathOrigin}})[0]
	if result.Err != nil && !errors.Is(result.Err, ErrNoNode) {
		return 0, fmt.Errorf("read %s: %w", pathOrigin, result.Err)
	}
	return kafkaversion.Parse(string(result.Data)), nil
}
