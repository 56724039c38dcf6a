package tiering

import (
	"context"
	"fmt"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/tiering/catalog"
)

// auditsPerInterval bounds the partitions that a broker audits in each Config.Interval. One takes seven small requests.
const auditsPerInterval = 30

// audit looks at a partition's marker, at its oldest copy, which a rule of the bucket reaches first, and at one more copy in
// turn. It stays at a copy that fails. A leader does it.
func (t *Tier) audit(ctx context.Context, p *partition) error {
	var spans []catalog.Span
	err := t.view(p.log, func(copies *catalog.Copies, lineage catalog.Lineage) {
		if p.audited == cluster.NoOffset { // anywhere, or frequent restarts would keep the audit from the later copies
			p.audited = lineage.Start + cluster.Offset(t.Runner.Now().UnixMicro())%max(lineage.End-lineage.Start, 1)
		}
		for _, from := range []cluster.Offset{lineage.Start, max(p.audited, lineage.Start)} {
			for span := range copies.Spans(lineage, from) {
				spans = append(spans, span)
				break
			}
		}
	})
	if len(spans) == 0 || !t.Replicas.Leads(p.log) {
		return err
	}
	defer background.Sleep(ctx, t.Runner, t.config.Interval/auditsPerInterval)
	p.noted.Store(nil) // keepMarker does the rest
	for _, span := range spans {
		if err := t.Archive.Verify(ctx, *span.Segment); err != nil && span.Next > p.log.StartOffset() {
			return fmt.Errorf("offsets %d to %d: %w", span.Segment.First, span.Segment.Last, err)
		}
	}
	p.audited = spans[len(spans)-1].Next
	return nil
}
