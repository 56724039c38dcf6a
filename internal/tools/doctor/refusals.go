package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"understudy/internal/process/config"
	"understudy/internal/streaming/broker"
	"understudy/internal/streaming/broker/registration"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/interbroker"
	"understudy/internal/streaming/registry"
	"understudy/internal/tools/admin"
)

// doctor has no rules of its own for what a broker refuses to start with: it calls those of the start. Only a
// server.properties on the broker's machine allows all of them. An ensemble and a log directory each allow their part.

// CheckStart names what would keep the broker of a server.properties from starting. DiagnoseFile names the faults of the
// file itself; until they are corrected, and for a zoo.cfg, there is nothing to check.
func CheckStart(ctx context.Context, path string) (found Findings) {
	settings, _, err := config.LoadBroker(path, nil, false)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, admin.RequestTimeout)
	defer cancel()
	refusals, unanswered := broker.Rehearse(ctx, settings)
	for _, refusal := range refusals {
		found.addRefusal(refusal)
	}
	if unanswered != nil {
		found.add(Note, "The broker does not start without its coordinators, and their data is not checked: "+unanswered.Error(),
			"Run doctor again when they run, on the broker's machine.").Kind = Incomplete
	}
	return found
}

// addRefusal adds an error with which a server would end its start.
func (f *Findings) addRefusal(err error) {
	if problems, ok := errors.AsType[config.Problems](err); ok {
		for _, problem := range problems {
			remedy := cmp.Or(problem.Remedy, "correct the value")
			problem.Remedy = ""
			f.addCause(problem.String(), remedy).reason = problem.Reason
		}
		return
	}
	if obstacle, ok := errors.AsType[*registration.Obstacle](err); ok {
		f.addCause(obstacle.Cause, obstacle.Remedy).reason = obstacle.Cause
		return
	}
	f.addCause(err.Error(), "correct that, and run doctor again. The answer holds only on the machine of the server").reason = err.Error()
}

func (f *Findings) addCause(cause, remedy string) *Finding {
	verdict := "The server refuses to start: "
	if strings.Contains(cause, fs.ErrPermission.Error()) {
		verdict, remedy = "The server would not start as this user: ", "if it runs as another user, run doctor as that one; otherwise correct the permissions"
	}
	return f.add(Critical, verdict+cause+".", sentence(remedy))
}

// CheckStartIn names what keeps any broker from starting in a log directory. Other directories have no findings.
func CheckStartIn(dir string) (found Findings) {
	if !hasFiles(dir, "meta.properties") && !hasOnlyPartitions(dir) {
		return nil
	}
	err := commitlog.Rehearse([]string{dir}, cluster.NoBroker).Err
	if err != nil && !errors.Is(err, fs.ErrPermission) { // DiagnoseData names those
		found.addRefusal(err)
	}
	return found
}

// checkObstacles asks for a broker that replaces one of Apache's, with the same settings.
func (e *storedCluster) checkObstacles(ctx context.Context, s *admin.ClusterState) (found Findings, err error) {
	lacksTier := func(settings map[string]kadm.Config) bool {
		setting, known := settings["remote.log.storage.system.enable"]
		return known && !strings.EqualFold(setting.MaybeValue(), "true")
	}
	hasTier := !slices.ContainsFunc(slices.Collect(maps.Values(s.Settings)), lacksTier)
	obstacles, err := registration.Obstacles(ctx, e.Registry, registration.Newcomer{HasTier: hasTier, HasTraces: true, FromApache: true})
	for _, obstacle := range obstacles {
		one := found.add(Warning, "understudy's brokers refuse to start: "+obstacle.Cause+".", sentence(obstacle.Remedy))
		one.reason = obstacle.Cause
		if obstacle.Znode != "" {
			one.Command = e.znode + " delete " + obstacle.Znode
		}
	}
	return found, err
}

// checkBrokers names the registrations and the dynamic settings that can stop a start. It finds nothing in znodes that
// this user may not read: only brokers may read the settings of a protected cluster.
func (e *storedCluster) checkBrokers(ctx context.Context, s *admin.ClusterState) (found Findings) {
	running, _ := e.Brokers(ctx, false)
	dynamic, _ := e.EntityConfigs(ctx, "brokers")
	delete(dynamic, registry.EntityNode(nil)) // the default of all brokers has no protections
	for _, b := range running {
		if b.Ours { // it has started
			delete(dynamic, strconv.Itoa(int(b.ID)))
		}
		if b.Ancient && len(s.Brokers) == 0 { // CheckMigration knows more of the brokers that it reaches
			obstacle := interbroker.Peer{Ancient: true}.Obstacle(nil)
			found.add(Note, fmt.Sprintf("Broker %d %s, so understudy's brokers refuse to start next to it.", b.ID, obstacle.Cause), sentence(obstacle.Way))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(dynamic)) {
		if names := config.Protections(dynamic[id]); len(names) > 0 {
			found.add(Note, fmt.Sprintf("Broker %s has %s from kafka-configs. understudy's broker refuses to start unless its server.properties has the same.",
				id, strings.Join(names, ", ")), "Run doctor with that file before you replace the broker.").reason = id
		}
	}
	return found
}
