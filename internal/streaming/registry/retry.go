package registry

import (
	"time"

	"understudy/internal/streaming/background"
)

// Retry returns the pauses between attempts at something that needs the ensemble.
func Retry() background.Retry {
	return background.Retry{First: 10 * time.Millisecond, Last: time.Second}
}
