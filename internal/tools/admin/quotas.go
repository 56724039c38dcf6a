package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Entity names what a setting belongs to, as kafka-configs does.
type Entity struct {
	Kind string  // topics, brokers, users, clients or ips
	Name *string // "": the default of the kind; nil: all
}

// QuotaTypes are the names of the kinds in requests about quotas.
var QuotaTypes = map[string]string{"users": "user", "clients": "client-id", "ips": "ip"}

// quotaKeys are the limits that Kafka knows.
var quotaKeys = []string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate", "connection_creation_rate"}

func IsQuota(key string) bool { return slices.Contains(quotaKeys, key) }

// DescribeQuotas returns the quotas of exactly these entities.
func DescribeQuotas(ctx context.Context, client *Client, entities []Entity) (kadm.DescribedClientQuotas, error) {
	var components []kadm.DescribeClientQuotaComponent
	for _, e := range entities {
		component := kadm.DescribeClientQuotaComponent{Type: QuotaTypes[e.Kind], MatchName: e.Name, MatchType: kmsg.QuotasMatchTypeExact}
		if e.Name == nil {
			component.MatchType = kmsg.QuotasMatchTypeAny
		} else if *e.Name == "" {
			component.MatchName, component.MatchType = nil, kmsg.QuotasMatchTypeDefault
		}
		components = append(components, component)
	}
	return client.DescribeClientQuotas(ctx, true, components)
}

// AlterQuotas sets and deletes quotas of a user, a client id, both together, or an address.
func AlterQuotas(ctx context.Context, client *Client, entities []Entity, set map[string]string, deleted []string) error {
	current, err := DescribeQuotas(ctx, client, entities)
	if err != nil {
		return err
	}
	entry := kadm.AlterClientQuotaEntry{}
	for _, e := range entities {
		component := kadm.ClientQuotaEntityComponent{Type: QuotaTypes[e.Kind], Name: e.Name}
		if *e.Name == "" {
			component.Name = nil
		}
		entry.Entity = append(entry.Entity, component)
	}
	for key, text := range set {
		value, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return fmt.Errorf("Cannot parse quota configuration value for %s: %s", key, text)
		}
		entry.Ops = append(entry.Ops, kadm.AlterClientQuotaOp{Key: key, Value: value})
	}
	for _, key := range deleted {
		exists := len(current) > 0 && slices.ContainsFunc(current[0].Values, func(v kadm.ClientQuotaValue) bool { return v.Key == key })
		if !exists {
			return errors.New("Invalid config(s): " + key)
		}
		entry.Ops = append(entry.Ops, kadm.AlterClientQuotaOp{Key: key, Remove: true})
	}
	altered, err := client.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry})
	if err != nil {
		return Outcome(err)
	}
	for _, result := range altered {
		if result.Err != nil {
			return Outcome(Refused(result.Err, result.ErrMessage))
		}
	}
	return nil
}
