package standby

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/acl"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/standby/source"
	"understudy/internal/streaming/wire"
)

// What the source lets the standby's login see. Metadata leaves out the other topics, without a sign.

// anyName is no resource's name. It represents all that have no ACL of their own, or after a prefix, all that begin with it.
const anyName = "understudy.standby.any"

// probes adds a name for each set of topics that the ACLs can treat differently.
func probes(names []string, bindings []acl.Binding) []string {
	names = append(names, cluster.OffsetsTopic, cluster.TransactionsTopic, anyName)
	for _, b := range bindings {
		if b.Type == acl.Prefixed {
			names = append(names, b.Name+anyName)
		} else if b.Name != acl.Wildcard {
			names = append(names, b.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

const grant = "understudy tool kafka-acls --bootstrap-server SOURCE --add --allow-principal User:LOGIN --operation "

// needs returns the commands for exactly the resources that the source has refused. Those are closed to others already. With
// allow.everyone.if.no.acl.found, an ACL for any further resource would lock its applications out.
func needs(operation, kind string, denied []string) string {
	if slices.Contains(denied, anyName) {
		return fmt.Sprintf(`The source's login needs %s on the %s "*": %s%[1]s --%[2]s '*'`, operation, kind, grant)
	}
	const namesMax = 50 // the next check names more
	var names, commands []string
	options := map[bool]string{}
	for _, probe := range denied[:min(len(denied), namesMax)] {
		name, prefixed := strings.CutSuffix(probe, anyName)
		options[prefixed] += fmt.Sprintf(" --%s '%s'", kind, strings.ReplaceAll(name, "'", `'\''`))
		names = append(names, strings.Replace(probe, anyName, "…", 1))
	}
	if options[false] != "" {
		commands = append(commands, grant+operation+options[false])
	}
	if options[true] != "" {
		commands = append(commands, grant+operation+" --resource-pattern-type prefixed"+options[true])
	}
	return fmt.Sprintf("The source's login needs %s on the %ss %s. Remove any Deny for it, or run: %s", operation, kind, some(names), strings.Join(commands, " && "))
}

func (r *review) checkRights(ctx context.Context) {
	bindings, secured, err := r.source.ACLs(ctx, r.view, kmsg.ACLResourceTypeTopic)
	r.need(err, "Describe", "ACLs")
	r.probes = probes(r.view.Names(), bindings)
	denied, err := r.source.Unreadable(ctx, r.view, r.probes)
	if err != nil {
		r.refuse("It is not known which topics the source's login may read: %v.", err)
	} else if len(denied) > 0 {
		r.refuse("%s", needs("Read", "topic", denied))
	}
	// Apache's brokers do not show that setting. A login that is refused nothing may also be a super user.
	mayBeOpen := secured && err == nil && !slices.Contains(denied, anyName) &&
		!slices.ContainsFunc(bindings, func(b acl.Binding) bool { return b.Name == acl.Wildcard })
	if mayBeOpen && len(r.Refusals) > 0 {
		r.warn(`The source seems to have allow.everyone.if.no.acl.found=true. Add only the ACLs above: one for "*" or for the cluster could lock its applications out.`)
	}
	switch keys := r.Config.Config; {
	case secured && !keys.ACLs:
		r.hinder("The source has ACLs, and the standby no authorizer: everyone could do everything. Set authorizer.class.name.")
	case secured && keys.AllowWithoutACL && len(keys.SuperUsers) == 0:
		r.warn("The source's ACLs will also apply to the standby's brokers and operators. Name them in super.users.")
	case secured && !keys.AllowWithoutACL: // groups and transactional ids may rely on it, too
		r.warn("If the source has allow.everyone.if.no.acl.found=true, set it on the standby, too. Otherwise that refuses applications without an ACL.")
	}
	if _, err := r.source.Quotas(ctx, r.view); errors.Is(err, wire.ErrNotServed) {
		r.warn("Kafka before 2.6 does not show its quotas. Set them on the standby with kafka-configs.")
	} else {
		r.need(err, "DescribeConfigs", "quotas")
	}
}

func (r *review) need(err error, operation, what string) {
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		r.refuse("The source's login needs %s on the cluster, for the %s: %s%[1]s --cluster", operation, what, grant)
	} else if err != nil {
		r.refuse("The source does not show its %s: %v.", what, err)
	}
}

// checkSight reports whether a view has all topics: the login could see any before it was read, and still can.
func (m *manager) checkSight(ctx context.Context, view *source.View) (whole bool, problems []string) {
	const consequence = "Topics may be missing, so the lag grows. "
	var unlisted, hidden []string // an authorizer need not show its rules as ACLs
	for topic := range m.Metadata.Image().Topics() {
		if view.Topics[topic.Name] == nil && cluster.RulesOf(topic.Name).Copied() {
			unlisted = append(unlisted, topic.Name)
		}
	}
	bindings, secured, err := m.source.ACLs(ctx, view, kmsg.ACLResourceTypeTopic)
	if err == nil && (secured || len(unlisted) > 0) {
		hidden, err = m.source.Hidden(ctx, view, probes(unlisted, bindings))
	}
	switch {
	case err != nil:
		problems = append(problems, fmt.Sprintf(consequence+"The rights of the source's login are not known: %v.", err))
	case len(hidden) > 0:
		problems = append(problems, consequence+needs("Read", "topic", hidden))
	case len(view.Unclear) > 0:
		problems = append(problems, fmt.Sprintf(consequence+"The source does not describe the partitions of %s.", some(view.Unclear)))
	}
	if len(problems) > 0 {
		m.seesSince = time.Time{}
		return false, problems
	}
	if m.seesSince.IsZero() {
		m.seesSince = m.runner.Now()
		m.source.Outdated.Wake()
	}
	return !secured || !view.Asked.Before(m.seesSince), nil
}
