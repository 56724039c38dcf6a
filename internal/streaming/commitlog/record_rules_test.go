package commitlog

import (
	"errors"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/record"
)

func TestRefusalOfManyRecordsIsBounded(t *testing.T) {
	builder := record.NewBuilder(record.DefaultOptions())
	for range refusedMax + 1 {
		builder.Append(0, nil, nil)
	}
	batch, err := builder.Build()
	must.NoError(t, err)
	_, err = validateBatch(batch, &LogConfig{Compact: true, MaxMessageBytes: 1 << 20}, Client, 0)
	refusal, ok := errors.AsType[*record.Error](err)
	if !ok || len(refusal.Records) != refusedMax {
		t.Fatalf("%v does not name %d records", err, refusedMax)
	}
	if refusal.Records[explainedMax-1].Reason == nil || refusal.Records[explainedMax].Reason != nil {
		t.Errorf("the reasons do not end after %d records", explainedMax)
	}
}
