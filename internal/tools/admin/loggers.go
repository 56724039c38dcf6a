package admin

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// loggersKind is the Resource whose settings are the levels of a broker's log. kadm has no calls for it.
const loggersKind = "broker-logger"

func describeLoggers(ctx context.Context, client *Client, broker string) (kadm.ResourceConfigs, error) {
	request := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBrokerLogger, ResourceName: broker},
	}}
	response, err := request.RequestWith(ctx, client.Requests)
	if err != nil {
		return nil, err
	}
	var described kadm.ResourceConfigs
	for _, answer := range response.Resources {
		if err := RefusedCode(answer.ErrorCode, answer.ErrorMessage); err != nil {
			return nil, err
		}
		var one kadm.ResourceConfig
		for _, logger := range answer.Configs {
			one.Configs = append(one.Configs, kadm.Config{Key: logger.Name, Value: logger.Value, Source: logger.Source})
		}
		described = append(described, one)
	}
	return described, nil
}

func alterLoggers(ctx context.Context, client *Client, broker string, set map[string]string, deleted []string) error {
	type change = kmsg.IncrementalAlterConfigsRequestResourceConfig
	var changes []change
	for name, level := range set {
		changes = append(changes, change{Name: name, Op: kmsg.IncrementalAlterConfigOpSet, Value: &level})
	}
	for _, name := range deleted {
		changes = append(changes, change{Name: name, Op: kmsg.IncrementalAlterConfigOpDelete})
	}
	request := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBrokerLogger, ResourceName: broker, Configs: changes},
	}}
	response, err := request.RequestWith(ctx, client.Requests)
	if err != nil {
		return err
	}
	if len(response.Resources) != 1 {
		return errors.New("the broker did not say whether it has changed the levels")
	}
	return RefusedCode(response.Resources[0].ErrorCode, response.Resources[0].ErrorMessage)
}
