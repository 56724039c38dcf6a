package admin

import (
	"context"
	"errors"
	"net"
	"net/url"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/process/config"
	"understudy/internal/tools/schemaregistry"
)

// FindSchemaRegistry returns the registry that the brokers report, as those of "understudy start" do. It returns nil if
// they report none, or none to this user. The client has no login, because the user has not chosen its address.
func FindSchemaRegistry(ctx context.Context, client *Client) (*schemaregistry.Client, error) {
	running, err := askMetadata(ctx, client, []kmsg.MetadataRequestTopic{})
	if err != nil {
		return nil, err
	}
	err = errors.New("the cluster names no broker")
	for _, broker := range running.Brokers[:min(len(running.Brokers), 3)] {
		var address string
		if address, err = reportedRegistry(ctx, client.Requests, broker.NodeID); err != nil {
			continue
		}
		if !isForClientsOf(broker.Host, address) {
			return nil, nil
		}
		return schemaregistry.New(address, nil)
	}
	return nil, err
}

func reportedRegistry(ctx context.Context, client *kgo.Client, broker int32) (string, error) {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(broker)), ConfigNames: []string{config.SchemaRegistryKey},
	}}
	response, err := request.RequestWith(ctx, client.Broker(int(broker)))
	if err != nil {
		return "", err
	}
	for _, resource := range response.Resources {
		if err := kerr.ErrorForCode(resource.ErrorCode); kerr.IsRetriable(err) {
			return "", err
		}
		for _, setting := range resource.Configs {
			if setting.Name == config.SchemaRegistryKey && setting.Value != nil {
				return *setting.Value, nil
			}
		}
	}
	return "", nil
}

// isForClientsOf reports whether a broker's clients can use the registries that it reports. For those of another
// machine, a loopback address would name another server.
func isForClientsOf(brokerHost, addresses string) bool {
	isLoopback := func(host string) bool {
		ip := net.ParseIP(host)
		return host == "" || strings.EqualFold(host, "localhost") || ip.IsLoopback() || ip.IsUnspecified()
	}
	for address := range strings.SplitSeq(addresses, ",") {
		if parsed, err := url.Parse(strings.TrimSpace(address)); err == nil && isLoopback(parsed.Hostname()) && !isLoopback(brokerHost) {
			return false
		}
	}
	return true
}
