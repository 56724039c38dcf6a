package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
)

// pathBalancer lists the settings with which the balancer limits its moves, while it has some. The next controller
// removes them by it.
const pathBalancer = "/understudy/balancer"

// Limit is one such setting of a topic or a broker.
type Limit struct {
	Kind   string `json:"kind"` // topics or brokers
	Entity string `json:"entity"`
	Key    string `json:"key"`
	Value  string `json:"value"`            // of a list of replicas, the entries that the balancer has added
	Former string `json:"former,omitempty"` // an operator's higher rate, which returns
}

type balancerDocument struct {
	Version int     `json:"version"`
	Limits  []Limit `json:"limits"`
}

// BalancerLimits returns what SetBalancerLimits has stored.
func (r *Registry) BalancerLimits(ctx context.Context) ([]Limit, error) {
	var document balancerDocument
	result := r.Execute(ctx, nil, []Op{{Kind: OpGet, Path: pathBalancer}})[0]
	switch {
	case errors.Is(result.Err, ErrNoNode):
	case result.Err != nil:
		return nil, fmt.Errorf("read %s: %w", pathBalancer, result.Err)
	case json.Unmarshal(result.Data, &document) != nil || document.Version != 1:
		return nil, fmt.Errorf("%s is no list of limits of version 1; delete it: %w", pathBalancer, ErrMalformed)
	}
	return document.Limits, nil
}

// SetBalancerLimits replaces the list.
func (r *Registry) SetBalancerLimits(ctx context.Context, limits []Limit) error {
	data, err := json.Marshal(balancerDocument{1, limits})
	if err != nil {
		return err
	}
	ops := []Op{{Kind: OpDelete, Path: pathBalancer, Version: AnyVersion}}
	if len(limits) > 0 {
		ops = []Op{
			{Kind: OpCreate, Path: pathOwn}, {Kind: OpCreate, Path: pathBalancer, Data: data},
			{Kind: OpSet, Path: pathBalancer, Data: data, Version: AnyVersion},
		}
	}
	if err := r.Execute(ctx, nil, ops)[len(ops)-1].Err; err != nil && (len(limits) > 0 || !errors.Is(err, ErrNoNode)) {
		return fmt.Errorf("write %s: %w", pathBalancer, err)
	}
	return nil
}
