package balancer

import (
	"context"
	"strconv"

	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/registry"
)

// The balancer limits its moves with Kafka's settings. It sets only those that an operator has not set, and removes only
// those that still have its value. They are listed in the ensemble first, so that none is forgotten.

func (b *Balancer) limit(ctx context.Context, moves []balance.Move, rate int64) error {
	if err := b.removeLimits(ctx); err != nil || rate == 0 {
		return err
	}
	var limits []registry.Limit
	want := func(kind, entity string, settings map[string]string) error {
		present, err := b.Registry.EntityConfig(ctx, kind, entity)
		for key, value := range settings {
			if _, taken := present[key]; !taken && value != "" {
				limits = append(limits, registry.Limit{Kind: kind, Entity: entity, Key: key, Value: value})
			}
		}
		return err
	}
	topics, brokers := balance.Throttled(moves)
	for topic, settings := range topics {
		if err := want("topics", topic, settings); err != nil {
			return err
		}
	}
	for _, id := range brokers {
		if err := want("brokers", strconv.Itoa(int(id)), balance.Rates(rate)); err != nil {
			return err
		}
	}
	b.unlimited = false
	if err := b.Registry.SetBalancerLimits(ctx, limits); err != nil {
		return err
	}
	return b.change(ctx, limits, func(config map[string]string, limit registry.Limit) {
		if _, taken := config[limit.Key]; !taken {
			config[limit.Key] = limit.Value
		}
	})
}

func (b *Balancer) removeLimits(ctx context.Context) error {
	limits, err := b.Registry.BalancerLimits(ctx)
	if err == nil {
		err = b.change(ctx, limits, func(config map[string]string, limit registry.Limit) {
			if config[limit.Key] == limit.Value {
				delete(config, limit.Key)
			}
		})
	}
	if err == nil && len(limits) > 0 {
		err = b.Registry.SetBalancerLimits(ctx, nil)
	}
	b.unlimited = err == nil
	return err
}

// change edits the configuration of each topic and broker once, for all its limits.
func (b *Balancer) change(ctx context.Context, limits []registry.Limit, edit func(map[string]string, registry.Limit)) error {
	byEntity := map[[2]string][]registry.Limit{}
	for _, limit := range limits {
		entity := [2]string{limit.Kind, limit.Entity}
		byEntity[entity] = append(byEntity[entity], limit)
	}
	for entity, own := range byEntity {
		err := b.Registry.UpdateEntityConfig(ctx, entity[0], entity[1], func(config map[string]string) {
			for _, limit := range own {
				edit(config, limit)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}
