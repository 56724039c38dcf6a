package commitlog

import (
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/record"
)

// A small compressed batch can hold millions of records, and its refusal must stay small. So a refusal
// names no more records than the batch has bytes, and has these limits.
const (
	refusedMax   = 100_000 // records that are named
	explainedMax = 100     // of them, with a reason of their own; for the others, clients show the batch's
)

// recordRules are a topic's rules for timestamps and keys, at one time.
type recordRules struct {
	config *LogConfig
	nowMs  int64
}

func (r recordRules) tooNew(timestamp int64) bool {
	return r.config.TimestampType == record.CreateTime && timestamp >= 0 && timestamp-r.nowMs > r.config.TimestampAfterMs
}

func (r recordRules) tooOld(timestamp int64) bool {
	return r.config.TimestampType == record.CreateTime && timestamp != record.NoTimestamp &&
		r.config.TimestampBeforeMs != math.MaxInt64 && timestamp < r.nowMs-r.config.TimestampBeforeMs
}

// check returns an error that names the records which break a rule, so that an application can send the
// others again (KIP-467). As in Kafka's LogValidator, a missing key hides the same record's timestamp,
// and any wrong timestamp decides the code.
func (r recordRules) check(batch record.Batch, all record.Summary) error {
	if broken := r.tooNew(all.MaxTimestamp) || r.tooOld(all.MinTimestamp) || r.config.Compact && all.Keyless; !broken {
		return nil
	}
	refusal := &record.Error{Code: kerr.InvalidRecord, Reason: keyMissing}
	err := batch.Visit(DecompressedMax, func(index int32, timestamp int64, keyless bool) {
		keyless = keyless && r.config.Compact
		if !keyless {
			if !r.tooNew(timestamp) && !r.tooOld(timestamp) {
				return
			}
			refusal.Code, refusal.Reason = kerr.InvalidTimestamp, timestampsInvalid
		}
		refused := record.Refused{Index: index}
		if len(refusal.Records) < explainedMax {
			refused.Reason = new(r.explain(timestamp, keyless))
		}
		if len(refusal.Records) < min(refusedMax, len(batch)) {
			refusal.Records = append(refusal.Records, refused)
		}
	})
	if err != nil {
		return err
	}
	return refusal
}

const (
	keyMissing        = "a compacted topic takes no record without a key"
	timestampsInvalid = "One or more records have been rejected due to invalid timestamp" // Kafka's words
)

func (r recordRules) explain(timestamp int64, keyless bool) string {
	switch {
	case keyless:
		return keyMissing
	case r.tooOld(timestamp):
		return fmt.Sprintf("timestamp %d is older than message.timestamp.before.max.ms allows", timestamp)
	}
	return fmt.Sprintf("timestamp %d is %d ms ahead of the broker's clock, more than message.timestamp.after.max.ms",
		timestamp, timestamp-r.nowMs)
}
