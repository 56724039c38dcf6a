package commitlog

import (
	"errors"
	"fmt"

	"understudy/internal/streaming/messageset"
	"understudy/internal/streaming/record"

	"github.com/twmb/franz-go/pkg/kerr"
)

// DecompressedMax bounds the size of a batch's records when the log has to decompress them.
const DecompressedMax = 256 << 20

// Validated is a leader's append in the form in which it is stored, except for the parts that depend
// on the log's state; or the reason why it is refused.
type Validated struct {
	data         []byte
	config       *LogConfig // with which it was checked
	offsets      int64      // how many the batches take
	maxTimestamp int64
	producer     bool // it is one batch of an idempotent producer
	err          error
}

// Validate checks a leader's append against the format and the topic's configuration, and corrects
// what the records contradict (Kafka: UnifiedLog.analyzeAndValidateRecords and LogValidator). It
// patches data in place. It may take long, because it decompresses the records, and needs no lock.
// AppendValidated returns its error.
func (l *Log) Validate(data []byte, origin Origin, nowMs int64) Validated {
	v := Validated{config: l.location.config.Load(), maxTimestamp: record.NoTimestamp}
	if err := v.validate(data, origin, nowMs); err != nil {
		v.err = fmt.Errorf("commitlog: append to %s: %w", l.location.tp, err)
	}
	return v
}

// validate keeps data, or a copy if the codec, the format or the numbers of the records change.
func (v *Validated) validate(data []byte, origin Origin, nowMs int64) error {
	if len(data) == 0 {
		return refuse(kerr.InvalidRecord, "there is no batch")
	}
	if origin == Standby { // the source has applied its own rules
		v.data = data
		return nil
	}
	if origin == Client && messageset.Holds(data) {
		batch, err := messageset.Upgrade(data, int(v.config.MaxMessageBytes), DecompressedMax)
		if err != nil {
			return err
		}
		data = batch
	}
	var converted []byte
	batches := 0
	for rest := data; len(rest) > 0; batches++ {
		batch, after, err := record.Next(rest)
		if errors.Is(err, record.ErrIncomplete) {
			return refuse(kerr.CorruptMessage, "the last batch is incomplete")
		}
		if err != nil {
			return err
		}
		if batches > 0 && (origin == Client || v.producer || batch.ProducerID() >= 0) {
			return refuse(kerr.InvalidRecord, "there is more than one batch")
		}
		stored, err := validateBatch(batch, v.config, origin, nowMs)
		if err != nil {
			return err
		}
		if converted != nil || &stored[0] != &batch[0] {
			if converted == nil {
				converted = append(make([]byte, 0, len(data)), data[:len(data)-len(rest)]...)
			}
			converted = append(converted, stored...)
		}
		v.offsets += int64(batch.LastOffsetDelta()) + 1
		v.maxTimestamp = max(v.maxTimestamp, stored.MaxTimestamp())
		v.producer = batch.ProducerID() >= 0
		rest = after
	}
	if converted != nil {
		data = converted
	}
	if int64(len(data)) > v.config.SegmentBytes {
		return refuse(kerr.RecordListTooLarge, "%d bytes do not fit into a segment of %d", len(data), v.config.SegmentBytes)
	}
	v.data = data
	return nil
}

func refuse(code *kerr.Error, format string, args ...any) error {
	return &record.Error{Code: code, Reason: fmt.Sprintf(format, args...)}
}

func validateBatch(batch record.Batch, config *LogConfig, origin Origin, nowMs int64) (record.Batch, error) {
	if len(batch) > int(config.MaxMessageBytes) {
		return nil, refuse(kerr.MessageTooLarge, "batch of %d bytes exceeds max.message.bytes %d", len(batch), config.MaxMessageBytes)
	}
	if err := batch.Check(); err != nil {
		return nil, err
	}
	if origin == Client {
		if err := batch.CheckProduced(); err != nil {
			return nil, err
		}
	}
	records, err := batch.Inspect(DecompressedMax)
	if err != nil {
		return nil, err
	}
	if !batch.Control() {
		if err := (recordRules{config, nowMs}).check(batch, records); err != nil {
			return nil, err
		}
		if batch, err = rewrite(batch, origin == Client && records.Misnumbered, config); err != nil {
			return nil, err
		}
	}
	switch {
	case config.TimestampType == record.LogAppendTime:
		batch.SetLogAppendTime(nowMs)
	case batch.MaxTimestamp() != records.MaxTimestamp: // retention and searches by time rely on the header
		batch.SetMaxTimestamp(records.MaxTimestamp)
	}
	return batch, nil
}

// rewrite returns the batch with consecutive offsets and the topic's codec: itself, if it has them.
func rewrite(batch record.Batch, misnumbered bool, config *LogConfig) (_ record.Batch, err error) {
	if misnumbered {
		batch, err = batch.Renumber(DecompressedMax)
	}
	if err == nil && config.Compression != nil && *config.Compression != batch.Codec() {
		batch, err = batch.Recompress(*config.Compression, config.CompressionLevel, DecompressedMax)
	}
	if err == nil && len(batch) > int(config.MaxMessageBytes) {
		err = refuse(kerr.MessageTooLarge, "batch of %d bytes, rewritten, exceeds max.message.bytes %d", len(batch), config.MaxMessageBytes)
	}
	return batch, err
}
