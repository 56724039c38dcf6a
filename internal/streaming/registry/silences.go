package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/journal"
)

// PathSilences is the parent of the witnesses' reports. A report is ephemeral, and never changes.
const PathSilences = "/understudy/silent"

func silencePath(report *journal.Silence) string {
	path := fmt.Sprintf("%s/%d-%d-%d", PathSilences, report.Witness, report.Broker, report.BrokerEpoch)
	if report.Full != "" { // other replicas make another report, which is stored before the old one is withdrawn
		path += fmt.Sprintf("-%08x", crc32.ChecksumIEEE([]byte(report.Full)))
	}
	if report.Packed() { // likewise
		path += fmt.Sprintf("-%08x", crc32.ChecksumIEEE(fmt.Append(nil, report.Also, "@", report.AsOf)))
	}
	if report.Symptom != "" { // likewise
		path += fmt.Sprintf("-%s-%d", report.Symptom, max(report.Until.UnixMilli(), 0))
	}
	if report.Follower {
		path += "-follower"
	}
	return path
}

// ReportSilence stores a report, unless it is stored already.
func (r *Registry) ReportSilence(ctx context.Context, report *journal.Silence) error {
	data, err := json.Marshal(report)
	if err != nil {
		return err
	}
	path := silencePath(report)
	if err := r.do(ctx, zkclient.CreateEphemeral(path, data)).Err; err != nil && !errors.Is(err, ErrNodeExists) {
		return fmt.Errorf("create %s: %w", path, err)
	}
	return nil
}

// WithdrawSilence deletes a report.
func (r *Registry) WithdrawSilence(ctx context.Context, report *journal.Silence) error {
	path := silencePath(report)
	if err := r.do(ctx, zkclient.Delete(path, AnyVersion)).Err; err != nil && !errors.Is(err, ErrNoNode) {
		return fmt.Errorf("delete %s: %w", path, err)
	}
	return nil
}

// Silences returns all reports. To set a watch, it creates their parent if that is missing.
func (r *Registry) Silences(ctx context.Context, watch bool) ([]journal.Silence, error) {
	return r.SilencesAfter(ctx, nil, watch)
}

// SilencesAfter is Silences for a caller that has an earlier result. Of the reports about other brokers, it reads only the
// new ones.
func (r *Registry) SilencesAfter(ctx context.Context, earlier []journal.Silence, watch bool) ([]journal.Silence, error) {
	known := map[string]journal.Silence{}
	for _, report := range earlier {
		if report.Witness != report.Broker { // the same name can be about another directory now
			known[silencePath(&report)] = report
		}
	}
	var reports []journal.Silence
	isNew := func(path string) bool {
		report, old := known[path]
		if old {
			reports = append(reports, report)
		}
		return !old
	}
	found, err := r.someContents(ctx, PathSilences, watch, isNew)
	if errors.Is(err, ErrNoNode) {
		if !watch {
			return nil, nil
		}
		if err = r.ensure(ctx, []string{pathOwn, PathSilences}); err == nil {
			found, err = r.someContents(ctx, PathSilences, watch, isNew)
		}
	}
	for _, node := range found {
		var report journal.Silence
		if json.Unmarshal(node.Data, &report) != nil || silencePath(&report) != node.path {
			r.logger.Warn("ignoring a znode that is no report of a silent broker", "path", node.path)
			continue
		}
		reports = append(reports, report)
	}
	return reports, err
}

// Health returns the witnesses' reports, and what follows from them. Without a report, it reads no broker.
func (r *Registry) Health(ctx context.Context) (*health.View, error) {
	reports, err := r.Silences(ctx, false)
	if err != nil {
		return nil, err
	}
	var brokers []cluster.Broker
	if len(reports) > 0 {
		if brokers, err = r.Brokers(ctx, false); err != nil {
			return nil, err
		}
	}
	return health.Judge(brokers, reports), nil
}
