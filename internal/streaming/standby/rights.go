package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/acl"
	"understudy/internal/streaming/broker/zkmode"
	"understudy/internal/streaming/quota"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/streaming/standby/source"
	"understudy/internal/streaming/wire"
)

// right is an entry of an ACL, or a quota.
type right struct {
	value float64
	// set stores or removes it on the standby.
	set func(ctx context.Context, present bool) error
}

// rights are by a text that names the entry, or the entity and the key.
type rights map[string]right

func (s *Standby) addACL(to rights, b acl.Binding) {
	name := fmt.Sprintf("ACL %d %d %q for %q at %q: %d, deny %v", b.Kind, b.Type, b.Name, b.Principal, b.Host, b.Operation, b.Deny)
	to[name] = right{set: func(ctx context.Context, present bool) error {
		if b.Kind < access.TopicKind || b.Kind > access.UserKind || b.Operation < acl.All || b.Operation > access.TwoPhaseCommit {
			return errors.New("its resource or operation is of a later release")
		}
		return s.Controlling().ChangeACL(ctx, b.Pattern, func(entries []acl.Entry) []acl.Entry {
			if entries = slices.DeleteFunc(entries, func(e acl.Entry) bool { return e == b.Entry }); present {
				entries = append(entries, b.Entry)
			}
			return entries
		})
	}}
}

var quotaKeys = []string{quota.ProducerByteRate, quota.ConsumerByteRate, quota.RequestTime, quota.MutationRate, quota.ConnectionRate}

func (s *Standby) addQuota(to rights, q source.Quota) {
	if !slices.Contains(quotaKeys, q.Key) {
		return
	}
	name := "quota " + q.Key + " of"
	for _, kind := range slices.Sorted(maps.Keys(q.Entity)) {
		name += " " + kind + " " + registry.EntityNode(q.Entity[kind])
	}
	text := strconv.FormatFloat(q.Value, 'f', -1, 64)
	if q.Value >= math.MaxInt64 {
		text = strconv.FormatInt(math.MaxInt64, 10)
	}
	to[name] = right{q.Value, func(ctx context.Context, present bool) error {
		return zkmode.Store{Registry: s.Controlling()}.AlterClientConfig(ctx, q.Entity, false, func(settings map[string]string) (map[string]string, error) {
			if settings[q.Key] = text; !present {
				delete(settings, q.Key)
			}
			return settings, nil
		})
	}}
}

func (s *Standby) ourRights(ctx context.Context) (rights, error) {
	ours := rights{}
	bindings, err := s.Registry.ACLs(ctx)
	for _, b := range bindings {
		s.addACL(ours, b)
	}
	return ours, cmp.Or(err, zkmode.Store{Registry: s.Registry}.EachClientConfig(ctx, func(entity quota.Names, settings map[string]string) {
		for key, text := range settings {
			if value, err := strconv.ParseFloat(text, 64); err == nil {
				s.addQuota(ours, source.Quota{Entity: entity, Key: key, Value: value})
			}
		}
	}))
}

// mirrorRights adds the source's ACLs and quotas, and removes those that the source has removed. It changes nothing unless
// it has read all of them.
func (m *manager) mirrorRights(ctx context.Context, view *source.View) (problems []string) {
	bindings, _, err := m.source.ACLs(ctx, view, kmsg.ACLResourceTypeAny)
	quotas, unread := m.source.Quotas(ctx, view)
	switch {
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return []string{"The source's login needs Describe on the cluster, for the ACLs."}
	case errors.Is(unread, kerr.ClusterAuthorizationFailed):
		return []string{"The source's login needs DescribeConfigs on the cluster, for the quotas."}
	case !errors.Is(unread, wire.ErrNotServed):
		err = cmp.Or(err, unread)
	}
	theirs := rights{}
	for _, b := range bindings {
		m.addACL(theirs, b)
	}
	for _, q := range quotas {
		m.addQuota(theirs, q)
	}
	if err == nil && len(bindings) > 0 {
		err = m.Registry.EnsureACLPaths(ctx)
	}
	ours, unread := m.ourRights(ctx)
	var copied plan.Copied
	if err = cmp.Or(err, unread); err == nil { // before the entries, so that none is forgotten
		err = m.changeCopied(ctx, func(all plan.Copied) plan.Copied { copied = all; return theirs.addTo(maps.Clone(all)) })
	}
	if err != nil {
		return []string{fmt.Sprintf("ACLs and quotas cannot be compared: %v.", err)}
	}
	set := func(name string, r right, present bool) {
		if err := r.set(ctx, present); err != nil {
			problems = append(problems, fmt.Sprintf("The %s cannot be changed: %v.", name, err))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(theirs)) {
		if own, has := ours[name]; !has || own.value != theirs[name].value {
			set(name, theirs[name], true)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(ours)) {
		if _, has := theirs[name]; !has && copied.Has(name) {
			set(name, ours[name], false)
		}
	}
	if len(problems) == 0 {
		_ = m.changeCopied(ctx, func(plan.Copied) plan.Copied { return theirs.addTo(plan.Copied{}) }) // the next pass tries again
	}
	return problems
}

func (r rights) addTo(copied plan.Copied) plan.Copied {
	for name := range r {
		copied.Add(name)
	}
	return copied
}

func (s *Standby) changeCopied(ctx context.Context, change func(plan.Copied) plan.Copied) error {
	return s.Controlling().UpdateStandbyCopied(ctx, func(old []byte) ([]byte, error) {
		if next := change(plan.DecodeCopied(old)).Encode(); !slices.Equal(next, old) {
			return next, nil
		}
		return nil, nil
	})
}
