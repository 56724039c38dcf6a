package source

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/acl"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/quota"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/streaming/wire"
)

// A release that lacks a request gives wire.ErrNotServed. A refusal is a *kerr.Error.

// topicsEach bounds the topics of one DescribeConfigs.
const topicsEach = 200

// Settings returns the settings in effect of the topics that the source describes. denied are those that the login may not know.
func (c *Cluster) Settings(ctx context.Context, view *View, names []string) (all map[string]map[string]plan.Setting, denied []string, err error) {
	all = map[string]map[string]plan.Setting{}
	for some := range slices.Chunk(names, topicsEach) {
		resources, err := c.describeConfigs(ctx, view.Broker, kmsg.ConfigResourceTypeTopic, some)
		if err != nil {
			return all, denied, err
		}
		for i := range resources {
			switch r := &resources[i]; r.ErrorCode {
			case 0:
				all[r.ResourceName] = settingsOf(r)
			case kerr.TopicAuthorizationFailed.Code, kerr.ClusterAuthorizationFailed.Code:
				denied = append(denied, r.ResourceName)
			}
		}
	}
	return all, denied, nil
}

func settingsOf(r *kmsg.DescribeConfigsResponseResource) map[string]plan.Setting {
	settings := map[string]plan.Setting{}
	for _, entry := range r.Configs {
		if entry.Value != nil {
			settings[entry.Name] = plan.Setting{Value: *entry.Value, Own: entry.Source == kmsg.ConfigSourceDynamicTopicConfig}
		}
	}
	return settings
}

func (c *Cluster) describeConfigs(ctx context.Context, broker cluster.BrokerID, kind kmsg.ConfigResourceType, names []string) ([]kmsg.DescribeConfigsResponseResource, error) {
	request := &kmsg.DescribeConfigsRequest{Version: 4}
	for _, name := range names {
		request.Resources = append(request.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name})
	}
	response, err := c.Ask(ctx, broker, request)
	if err != nil {
		return nil, err
	}
	return response.(*kmsg.DescribeConfigsResponse).Resources, nil
}

// BrokerSettings returns those that a broker shows.
func (c *Cluster) BrokerSettings(ctx context.Context, broker cluster.BrokerID) (map[string]plan.Setting, error) {
	resources, err := c.describeConfigs(ctx, broker, kmsg.ConfigResourceTypeBroker, []string{strconv.Itoa(int(broker))})
	if err != nil || len(resources) == 0 {
		return nil, err
	}
	return settingsOf(&resources[0]), kerr.ErrorForCode(resources[0].ErrorCode)
}

// ClientAddresses returns a broker's advertised addresses, without the copy's own one and those that other brokers use.
func ClientAddresses(settings map[string]plan.Setting, own cluster.Endpoint) (addresses []string) {
	first := func(keys ...string) string {
		for _, key := range keys {
			if settings[key].Value != "" {
				return settings[key].Value
			}
		}
		return ""
	}
	internal := strings.Split(strings.ToUpper(first("inter.broker.listener.name", "security.inter.broker.protocol")+","+
		first("control.plane.listener.name")+","+first("controller.listener.names")), ",")
	for listener := range strings.SplitSeq(first("advertised.listeners", "listeners"), ",") {
		name, address, _ := strings.Cut(strings.TrimSpace(listener), "://")
		host, port, err := net.SplitHostPort(address)
		if host == "" {
			address = net.JoinHostPort(own.Host, port)
		}
		if err == nil && port != "0" && address != own.Address() && !slices.Contains(internal, strings.ToUpper(name)) {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// ACLs returns the entries for a kind of resources. A source without an authorizer has none, and is not secured.
func (c *Cluster) ACLs(ctx context.Context, view *View, kind kmsg.ACLResourceType) (bindings []acl.Binding, secured bool, err error) {
	answer, err := c.Ask(ctx, view.Broker, &kmsg.DescribeACLsRequest{
		Version: 3, ResourceType: kind, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	})
	if err != nil {
		return nil, false, err
	}
	response := answer.(*kmsg.DescribeACLsResponse)
	if response.ErrorCode == kerr.SecurityDisabled.Code {
		return nil, false, nil
	}
	for _, resource := range response.Resources {
		pattern := acl.Pattern{Type: acl.Literal, Kind: access.Kind(resource.ResourceType), Name: resource.ResourceName}
		if response.Version > 0 {
			pattern.Type = acl.PatternType(resource.ResourcePatternType)
		}
		for _, e := range resource.ACLs {
			entry := acl.Entry{Principal: e.Principal, Host: e.Host, Operation: access.Operation(e.Operation), Deny: e.PermissionType != kmsg.ACLPermissionTypeAllow}
			bindings = append(bindings, acl.Binding{Pattern: pattern, Entry: entry})
		}
	}
	return bindings, true, kerr.ErrorForCode(response.ErrorCode)
}

// Quota is one limit of some clients.
type Quota struct {
	Entity quota.Names
	Key    string
	Value  float64
}

// Quotas needs Kafka 2.6.
func (c *Cluster) Quotas(ctx context.Context, view *View) (quotas []Quota, err error) {
	answer, err := c.Ask(ctx, view.Broker, &kmsg.DescribeClientQuotasRequest{Version: 1})
	if err != nil {
		return nil, err
	}
	response := answer.(*kmsg.DescribeClientQuotasResponse)
	for _, entry := range response.Entries {
		entity := quota.Names{}
		for _, part := range entry.Entity {
			entity[part.Type] = part.Name
		}
		for _, value := range entry.Values {
			quotas = append(quotas, Quota{entity, value.Key, value.Value})
		}
	}
	return quotas, kerr.ErrorForCode(response.ErrorCode)
}

// Credential is a user's password for one mechanism of SCRAM. No request returns its secret.
type Credential struct{ User, Mechanism string }

// Credentials needs Kafka 2.7.
func (c *Cluster) Credentials(ctx context.Context, view *View) (credentials []Credential, err error) {
	answer, err := c.Ask(ctx, view.Broker, &kmsg.DescribeUserSCRAMCredentialsRequest{})
	if err != nil {
		return nil, err
	}
	response := answer.(*kmsg.DescribeUserSCRAMCredentialsResponse)
	for _, user := range response.Results {
		for _, info := range user.CredentialInfos {
			credentials = append(credentials, Credential{user.User, map[int8]string{1: "SCRAM-SHA-256", 2: "SCRAM-SHA-512"}[info.Mechanism]})
		}
	}
	return credentials, kerr.ErrorForCode(response.ErrorCode)
}

// HasTokens reports whether the source is known to give out delegation tokens.
func (c *Cluster) HasTokens(ctx context.Context, view *View) bool {
	answer, err := c.Ask(ctx, view.Broker, &kmsg.DescribeDelegationTokenRequest{Version: 2})
	return err == nil && answer.(*kmsg.DescribeDelegationTokenResponse).ErrorCode == 0
}

// ErrForeign is the answer to an order from Apache's broker, and from a version of understudy without standbys.
var ErrForeign = errors.New("it does not run this version of understudy")

// Order sends an order to a broker of any cluster.
func Order(ctx context.Context, ask func(context.Context, kmsg.Request) (kmsg.Response, error), order *plan.Order) (*plan.Answer, error) {
	request := kmsg.NewPtrDescribeClusterRequest()
	text, _ := json.Marshal(order) // it has only numbers and strings
	request.UnknownTags.Set(plan.OrderTag, text)
	got, err := ask(ctx, request)
	if errors.Is(err, wire.ErrNotServed) {
		err = ErrForeign
	}
	if err != nil {
		return nil, err
	}
	response := got.(*kmsg.DescribeClusterResponse)
	if response.ErrorCode == kerr.ClusterAuthorizationFailed.Code && response.ErrorMessage != nil {
		return nil, fmt.Errorf("%s: %w", *response.ErrorMessage, kerr.ClusterAuthorizationFailed)
	}
	if err := kerr.ErrorForCode(response.ErrorCode); err != nil {
		return nil, err
	}
	text, answered := cluster.Tagged(&response.UnknownTags, plan.OrderTag)
	if !answered {
		return nil, ErrForeign
	}
	answer := &plan.Answer{}
	if err := json.Unmarshal(text, answer); err != nil {
		return nil, err
	}
	if answer.Error != "" {
		return answer, errors.New(answer.Error)
	}
	return answer, nil
}

// Order sends an order to one of the source's brokers.
func (c *Cluster) Order(ctx context.Context, broker cluster.BrokerID, order *plan.Order) (*plan.Answer, error) {
	answer, err := Order(ctx, func(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
		return c.Ask(ctx, broker, request)
	}, order)
	if err != nil {
		return answer, fmt.Errorf("the source's broker %d: %w", broker, err)
	}
	return answer, nil
}
