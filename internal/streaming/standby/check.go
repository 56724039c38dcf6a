package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/process/config"
	"understudy/internal/streaming/broker/zkmode"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/quota"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/streaming/standby/source"
	"understudy/internal/streaming/wire"
)

// review finds out whether this cluster can follow a source, and take over from it. It changes nothing on either side.
type review struct {
	*Standby
	plan.Review
	state        *plan.State
	address      string
	source       *source.Cluster
	view         *source.View
	theirs       *plan.State               // nil: the source is Apache's
	limits       []map[string]plan.Setting // of the source's brokers
	probes       []string                  // from checkRights
	deniedGroups []string
	// returned is plan.State.Returned. closes means that the cluster serves clients, and would no longer.
	returned, closes bool
}

const reachTimeout = 8 * time.Second

func (r *review) refuse(format string, values ...any) {
	r.Refusals = append(r.Refusals, fmt.Sprintf(format, values...))
}

func (r *review) hinder(format string, values ...any) {
	r.Obstacles = append(r.Obstacles, fmt.Sprintf(format, values...))
}

func (r *review) warn(format string, values ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, values...))
}

func (s *Standby) review(ctx context.Context, state *plan.State, address string) *review {
	r := &review{Standby: s, state: state, address: address, source: source.New(s.Open(address), "", s.runner)}
	r.Clients, r.Refusals, r.Obstacles, r.Warnings = []string{}, []string{}, []string{}, []string{}
	defer r.source.Close()
	var err error
	reaching, cancel := s.runner.WithTimeout(ctx, reachTimeout)
	defer cancel()
	if r.view, err = r.source.Refresh(reaching); err != nil {
		r.refuse("Broker %d cannot read the source: %v.", s.ID, err)
		return r
	}
	r.SourceID, r.Brokers, r.Topics = r.view.ID, len(r.view.Brokers), len(r.view.Topics)
	for _, topic := range r.view.Topics {
		r.Partitions += len(topic.Partitions)
	}
	if r.SourceID == s.ClusterID {
		r.refuse("The source has the id of this cluster, %s. Name the standby with --cluster, and the source as the argument.", r.SourceID)
		return r
	}
	for _, check := range []func(context.Context){r.checkKind, r.checkRoles, r.checkRights, r.checkSettings, r.checkBrokers, r.checkGroups, r.checkFit, r.checkUsers, r.checkReach} {
		check(ctx)
	}
	return r
}

func (r *review) checkKind(ctx context.Context) {
	r.SelfFence = true
	for _, id := range r.view.BrokerIDs() {
		answer, err := r.source.Order(ctx, id, &plan.Order{Action: plan.ShowState})
		if err == nil {
			r.theirs = &answer.State
		}
		r.SelfFence = r.SelfFence && !errors.Is(err, source.ErrForeign) // one that does not answer is asked again in a switch
	}
	if r.SelfFence = r.SelfFence && r.theirs != nil; !r.SelfFence {
		return
	}
	if _, err := r.source.Order(ctx, r.view.Broker, &plan.Order{Action: plan.Fence}); errors.Is(err, kerr.ClusterAuthorizationFailed) {
		r.SelfFence = false
		r.warn("The source could fence itself in a switch, if its login had Alter on the cluster.")
	}
}

const forgotten = "The source is fenced by a switch that this cluster's ensemble has forgotten, so the records since then are only here. " +
	`Delete nothing: "understudy standby failover" opens this cluster with all of them.`

func (r *review) checkRoles(context.Context) {
	var own []string
	for topic := range r.Metadata.Image().Topics() {
		if cluster.RulesOf(topic.Name).Copied() {
			own = append(own, topic.Name)
		}
	}
	slices.Sort(own)
	theirs := cmp.Or(r.theirs, &plan.State{Role: plan.Active})
	switch {
	case r.state.Loss != nil && r.state.Role.IsStandby():
		r.refuse(`A failover has begun. Finish it with "understudy standby failover".`)
	case r.state.Role.IsStandby() && r.state.SourceID != r.SourceID:
		r.refuse("This cluster follows the cluster %s, and that source is %s. A standby has one source.", r.state.SourceID, r.SourceID)
	case r.state.HasForgotten(theirs, r.ClusterID):
		r.refuse("%s", forgotten)
	case r.state.Role.IsStandby():
	case theirs.Role.IsStandby() && theirs.SourceID == r.ClusterID:
		r.refuse("The source is a standby of this cluster. Switch to it first.")
	case theirs.Role == plan.Fenced:
		r.refuse("The source is fenced: the cluster %s is taking over, or has taken over.", theirs.FencedBy)
	case r.state.Role == plan.Fenced && r.state.FencedBy == r.SourceID:
		r.returned = theirs.Switch == r.state.Fence && theirs.Loss == nil
	case len(own) == 0:
	case theirs.SourceID == r.ClusterID || r.state.SourceID == r.SourceID:
		r.closes = r.state.Role == plan.Active
	default:
		r.refuse("This cluster has topics of its own: %s. A standby must begin without any.", some(own))
	}
	if theirs.Role.IsStandby() {
		r.hinder("The source is a standby itself.")
	}
}

// shortRetention is a delete.retention.ms that an ordinary outage exceeds.
const shortRetention = time.Hour

func (r *review) checkSettings(ctx context.Context) {
	all, denied, err := r.source.Settings(ctx, r.view, r.probes)
	if err != nil {
		r.refuse("The source does not show the settings of its topics: %v.", err)
	} else if len(denied) > 0 {
		r.refuse("%s", needs("DescribeConfigs", "topic", denied))
	}
	maps.DeleteFunc(all, func(name string, _ map[string]plan.Setting) bool { return r.view.Topics[name] == nil })
	var unknown, tiered, short, otherID []string
	image, defaults := r.Metadata.Image(), config.Effective(r.Dynamic.Layers(), nil)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		_, keys := plan.Settings(all[name], nil, defaults, isValid)
		for _, key := range keys {
			unknown = append(unknown, key+" of "+name)
		}
		if all[name]["remote.storage.enable"].Value == "true" {
			tiered = append(tiered, name)
		}
		if retention, compacts := plan.DeleteRetention(all[name]); compacts && retention < shortRetention {
			short = append(short, name)
		}
		if ours, theirs := image.TopicID(name), r.view.Topics[name].ID; !ours.IsZero() && !theirs.IsZero() && ours != theirs {
			otherID = append(otherID, name)
		}
	}
	for _, kind := range []struct {
		names  []string
		format string
	}{
		{unknown, "These settings do not exist here, and are left out: %s."},
		{tiered, "These topics are tiered at the source: %s. Unless they have remote.storage.enable here, all their records stay on the disks."},
		{short, "These compacted topics have a delete.retention.ms below an hour: %s. If they lag for that long, also in the first copy, they need a new one."},
		{otherID, `These topics have another id at the source: %s. franz-go's clients stop at that in a switch. A new copy gets the source's id.`},
	} {
		if len(kind.names) > 0 {
			r.warn(kind.format, some(kind.names))
		}
	}
}

// checkBrokers asks each of the source's brokers for its settings.
func (r *review) checkBrokers(ctx context.Context) {
	ids := r.view.BrokerIDs()
	errs := make([]error, len(ids))
	r.limits = make([]map[string]plan.Setting, len(ids))
	r.runner.Each(len(ids), len(ids), func(i int) { r.limits[i], errs[i] = r.source.BrokerSettings(ctx, ids[i]) })
	for i, id := range ids {
		if errors.Is(errs[i], kerr.ClusterAuthorizationFailed) && len(r.Refusals) == 0 {
			r.need(errs[i], "DescribeConfigs", "listeners")
		} else if errs[i] != nil && len(r.Refusals) == 0 {
			r.hinder("The source's broker %d does not show its settings: %v.", id, errs[i])
		}
		r.Clients = append(r.Clients, source.ClientAddresses(r.limits[i], r.view.Brokers[id])...)
	}
	if !slices.Equal(ids, r.liveBrokers()) {
		r.warn("The source's brokers have the ids %v, and the standby's %v. Running clients find the standby soonest if each address keeps its id.", ids, r.liveBrokers())
	}
}

func (r *review) checkGroups(ctx context.Context) {
	groups, err := r.source.Groups(ctx, r.view)
	if err != nil && len(r.Refusals) == 0 {
		r.hinder("The source does not show its groups: %v.", err)
	}
	var lacking []string
	for _, g := range groups {
		if g.Type == "share" || g.Type == "streams" {
			lacking = append(lacking, g.Name)
		}
	}
	if len(lacking) > 0 {
		r.hinder("The source has share groups or streams groups, which understudy lacks: %s. Delete them there.", some(lacking))
	}
	switch {
	case len(groups) == 0:
	case r.view.Topics[cluster.OffsetsTopic] != nil:
		r.checkHomes(ctx, groups)
		_, r.deniedGroups, _ = r.source.Commits(ctx, []source.Group{{Name: anyName, Coordinator: r.view.Broker}}) // any other answer allows it
	case r.stillHides(ctx):
		r.refuse("The source has groups, but hides %s. Their members and offsets could not follow.", cluster.OffsetsTopic)
	}
}

// checkHomes finds groups in other partitions than Kafka's formula gives, as Redpanda has them. Records from before the topic
// got more partitions do not count.
func (r *review) checkHomes(ctx context.Context, groups []source.Group) {
	written := r.source.LastWritten(ctx, r.view)
	latest := make([]int64, len(written))
	for partition, times := range written {
		latest[partition] = slices.Max(slices.AppendSeq([]int64{0}, maps.Values(times)))
	}
	for _, g := range groups {
		home := r.view.HomeOf(g.Name)
		if at := slices.IndexFunc(written, func(w source.Written) bool { return w[g.Name] > latest[home] }); at >= 0 {
			r.refuse("The source keeps group %s in partition %d of %s, and Kafka in partition %d. Its groups would lose their offsets here.",
				g.Name, at, cluster.OffsetsTopic, home)
			return
		}
	}
}

// checkFit finds a standby that is only good for a trial.
func (r *review) checkFit(context.Context) {
	ours := r.Metadata.Image().Brokers()
	if len(ours) == 1 && slices.ContainsFunc(r.view.Names(), func(name string) bool { return r.view.Topics[name].Replicas > 1 }) {
		r.Shortfalls = append(r.Shortfalls, "The source has replicated topics, and the standby only one broker.")
	}
	reachable := func(e cluster.Endpoint) bool { return e.Host != "localhost" && !net.ParseIP(e.Host).IsLoopback() }
	if reachable(r.view.Brokers[r.view.Broker]) && !slices.ContainsFunc(ours, func(b cluster.Broker) bool { return slices.ContainsFunc(b.Endpoints, reachable) }) {
		r.Shortfalls = append(r.Shortfalls, "The standby advertises only loopback addresses, which the source's clients on other machines cannot reach.")
	}
}

// warnOfGroups says which groups' offsets cannot be compared.
func (r *review) warnOfGroups() {
	if len(r.deniedGroups) > 0 {
		r.warn("A switch cannot compare the groups' offsets. %s", needs("Describe", "group", r.deniedGroups))
	}
}

// stillHides asks again, because the first group may be newer than the view.
func (r *review) stillHides(ctx context.Context) bool {
	view, err := r.source.Refresh(ctx)
	return err == nil && view.Topics[cluster.OffsetsTopic] == nil
}

func (s *Standby) liveBrokers() (ids []cluster.BrokerID) {
	for _, b := range s.Metadata.Image().Brokers() {
		ids = append(ids, b.ID)
	}
	return ids
}

func (r *review) checkUsers(ctx context.Context) {
	if r.source.HasTokens(ctx, r.view) {
		r.warn("The source has delegation tokens, which do not follow. Their users need new ones after a switch.")
	}
	credentials, err := r.source.Credentials(ctx, r.view)
	if errors.Is(err, wire.ErrNotServed) {
		r.warn("Kafka before 2.7 does not list its users of SCRAM. If it has any, create them on the standby.")
		return
	}
	var missing []string
	for _, c := range credentials {
		ours, unread := zkmode.Store{Registry: r.Registry}.ClientConfig(ctx, quota.Names{quota.UserType: &c.User})
		if err = cmp.Or(err, unread); ours[c.Mechanism] == "" {
			missing = append(missing, fmt.Sprintf("%s (%s)", c.User, c.Mechanism))
		}
	}
	switch {
	case err != nil && len(r.Refusals) == 0:
		r.hinder("The users of SCRAM cannot be compared: %v.", err)
	case err == nil && len(missing) > 0:
		r.hinder("These users are missing on the standby: %s. No request shows their passwords, so create them with kafka-configs.", some(missing))
	}
}

// checkReach asks each of our brokers.
func (r *review) checkReach(ctx context.Context) {
	order := &plan.Order{Action: plan.Reach, Source: r.address, SourceID: r.SourceID}
	for _, address := range r.Clients {
		if host, _, err := net.SplitHostPort(address); err == nil && !slices.Contains(order.Hosts, host) {
			order.Hosts = append(order.Hosts, host)
		}
	}
	uncertified := slices.Clone(order.Hosts)
	answers, errs := r.askAll(ctx, r.liveBrokers(), reachTimeout+reportTimeout, order)
	for i, err := range errs {
		if err != nil {
			r.refuse("The standby's %v.", err)
		} else if answers[i].Waiting != "" {
			r.hinder("The standby's %s.", answers[i].Waiting)
		}
		for _, theirs := range r.limits {
			r.CompareBrokers(theirs, answers[i].Limits)
		}
		uncertified = slices.DeleteFunc(uncertified, func(host string) bool { return !slices.Contains(answers[i].Uncertified, host) })
	}
	if len(uncertified) > 0 {
		r.warn("No certificate of the standby has these names of the source: %s. Clients with TLS would refuse it at those names.", some(uncertified))
	}
}

// reach connects to all brokers of a source. One that is down keeps no standby from following.
func (s *Standby) reach(ctx context.Context, order *plan.Order, answer *plan.Answer) error {
	ctx, cancel := s.runner.WithTimeout(ctx, reachTimeout)
	defer cancel()
	theirs := source.New(s.Open(order.Source), order.SourceID, s.runner)
	defer theirs.Close()
	view, err := theirs.Refresh(ctx)
	if err != nil {
		return fmt.Errorf("cannot read the source: %w", err)
	}
	ids := view.BrokerIDs()
	errs := make([]error, len(ids))
	s.runner.Each(len(ids), len(ids), func(i int) { _, errs[i] = theirs.Ask(ctx, ids[i], kmsg.NewPtrApiVersionsRequest()) })
	if !slices.Contains(errs, nil) {
		return fmt.Errorf("reaches the source at none of its advertised addresses: %w", errs[0])
	}
	if err := cmp.Or(errs...); err != nil {
		answer.Waiting = fmt.Sprintf("broker %d does not reach all brokers of the source: %v", s.ID, err)
	}
	settings := map[string]plan.Setting{}
	for _, entry := range config.DescribeBroker(s.Dynamic.Layers()) {
		settings[entry.Name] = plan.Setting{Value: *cmp.Or(entry.Value, new(""))}
	}
	answer.Limits = plan.BrokerLimits(settings)
	answer.Uncertified = slices.DeleteFunc(order.Hosts, func(host string) bool { return !s.Lacks(host) })
	return nil
}
