//go:build !linux

package rig

import (
	"context"
	"errors"
	"time"

	"understudy/internal/tools/fleet"
)

// Distance needs Linux.
func (*Network) Distance(context.Context, fleet.Nodes, time.Duration, float64) (end func(), err error) {
	return nil, errors.ErrUnsupported
}
