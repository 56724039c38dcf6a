package balancer

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"

	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// The balancer limits its moves with Kafka's settings. It adds to an operator's lists of replicas, and leaves a rate
// that is lower than its own. Its changes are listed in the ensemble first, so that any controller can take them back.

// entity is a topic or a broker.
type entity struct{ kind, name string }

const topicKind, brokerKind = "topics", "brokers"

// limit replaces the balancer's limits by those for some moves. A move that stays is limited all the time.
func (b *Balancer) limit(ctx context.Context, moves []balance.Move, rate int64) error {
	listed, err := b.registry.BalancerLimits(ctx)
	if err != nil {
		return err
	}
	settings, err := b.settingsFor(ctx, moves, rate)
	if err != nil {
		return err
	}
	former := map[entity][]registry.Limit{}
	for _, limit := range listed {
		of := entity{limit.Kind, limit.Entity}
		if former[of] = append(former[of], limit); settings.own[of] == nil {
			settings.own[of] = map[string]string{}
		}
	}
	var wanted []registry.Limit
	edits := map[entity]func(map[string]string){}
	for of := range settings.own {
		present, err := b.registry.EntityConfig(ctx, of.kind, of.name)
		if err != nil {
			return err
		}
		config := map[string]string{}
		maps.Copy(config, present)
		unset(config, former[of])
		limits := settings.missingIn(of, config)
		if set(config, limits); !maps.Equal(config, present) {
			edits[of] = func(config map[string]string) { unset(config, former[of]); set(config, limits) }
		}
		wanted = append(wanted, limits...)
	}
	if len(edits) > 0 || len(listed) != len(wanted) {
		b.unlimited = false
		if err := b.change(ctx, edits, listed, wanted); err != nil {
			return err
		}
	}
	b.rate, b.unlimited = rate, len(wanted) == 0
	return nil
}

// change keeps both the old and the new limits listed while it makes the edits.
func (b *Balancer) change(ctx context.Context, edits map[entity]func(map[string]string), listed, wanted []registry.Limit) error {
	listed = slices.DeleteFunc(listed, func(limit registry.Limit) bool { return slices.Contains(wanted, limit) })
	if err := b.registry.SetBalancerLimits(ctx, slices.Concat(listed, wanted)); err != nil {
		return err
	}
	for of, edit := range edits {
		if err := b.registry.UpdateEntityConfig(ctx, of.kind, of.name, edit); err != nil {
			return err
		}
	}
	return b.registry.SetBalancerLimits(ctx, wanted)
}

// limitSettings are the settings that limit some moves to a rate.
type limitSettings struct {
	rate     int64
	own      map[entity]map[string]string
	defaults map[string]string // of all brokers
}

func (b *Balancer) settingsFor(ctx context.Context, moves []balance.Move, rate int64) (s limitSettings, err error) {
	s = limitSettings{rate: rate, own: map[entity]map[string]string{}}
	if rate == 0 || len(moves) == 0 {
		return s, nil
	}
	topics, brokers := balance.Throttled(moves)
	for topic, lists := range topics {
		s.own[entity{topicKind, topic}] = lists
	}
	for _, id := range brokers {
		s.own[entity{brokerKind, strconv.Itoa(int(id))}] = balance.Rates(rate)
	}
	s.defaults, err = b.registry.BrokerConfig(ctx, cluster.NoBroker)
	return s, err
}

// missingIn returns what the balancer has to add to an operator's configuration.
func (s *limitSettings) missingIn(of entity, config map[string]string) (limits []registry.Limit) {
	for key, value := range s.own[of] {
		limit := registry.Limit{Kind: of.kind, Entity: of.name, Key: key}
		if of.kind == topicKind {
			limit.Value = balance.ListWithout(value, config[key])
		} else if !balance.AtMost(cmp.Or(config[key], s.defaults[key]), s.rate) {
			limit.Value, limit.Former = value, config[key]
		}
		if limit.Value != "" {
			limits = append(limits, limit)
		}
	}
	return limits
}

func set(config map[string]string, limits []registry.Limit) {
	for _, limit := range limits {
		if limit.Kind == topicKind {
			config[limit.Key] = balance.ListWith(config[limit.Key], limit.Value)
		} else if config[limit.Key] == limit.Former {
			config[limit.Key] = limit.Value
		}
	}
}

// unset leaves what an operator has changed since.
func unset(config map[string]string, limits []registry.Limit) {
	for _, limit := range limits {
		if limit.Kind == topicKind {
			config[limit.Key] = balance.ListWithout(config[limit.Key], limit.Value)
		} else if config[limit.Key] == limit.Value {
			config[limit.Key] = limit.Former
		}
		if config[limit.Key] == "" {
			delete(config, limit.Key)
		}
	}
}
