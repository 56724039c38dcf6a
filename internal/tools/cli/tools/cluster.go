package tools

import (
	"context"
	"errors"
	"fmt"

	"understudy/internal/process/profile"
	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func clusterTool() *Tool {
	return &Tool{
		Name: "kafka-cluster", About: "cluster-id prints the id of a cluster. unregister --id BROKER removes a broker; clusters with ZooKeeper do not need it.",
		options: clusterOptions, takesCommand: true,
		run: runCluster,
	}
}

// clusterOptions follow the command.
var clusterOptions = []option{
	{"bootstrap-server", textValue, "The brokers, HOST:PORT,HOST:PORT.", ""},
	{"config", fileValue, "A file with client properties, for example for TLS.", ""},
	{"id", intValue, "The broker to unregister.", ""},
}

func runCluster(ctx context.Context, terminal Terminal, args *arguments) error {
	if len(args.command) == 0 {
		return usageError("too few arguments: use cluster-id or unregister")
	}
	command := args.command[0]
	if command != "cluster-id" && command != "unregister" {
		return usageError(fmt.Sprintf("invalid choice: '%s' (choose from 'cluster-id', 'unregister')", command))
	}
	args, err := parse(clusterOptions, false, args.command[1:])
	if err != nil {
		return err
	}
	if command == "unregister" {
		if err := args.require("id"); err != nil {
			return err
		}
	}
	properties, err := profile.Read(args.text("config"))
	if err != nil {
		return err
	}
	servers := take(properties, "bootstrap.servers")
	if args.has("bootstrap-server") {
		servers = args.text("bootstrap-server")
	}
	if servers == "" {
		return errors.New("Please specify --bootstrap-server.")
	}
	client, err := admin.Connection{Servers: servers, Properties: properties}.ConnectUntil(ctx, terminal.Err)
	if err != nil {
		return err
	}
	defer client.Close()
	if command == "unregister" {
		return unregister(ctx, terminal, client, int32(args.number("id", 0)))
	}
	metadata, err := client.BrokerMetadata(ctx)
	if err == nil {
		fmt.Fprintln(terminal.Out, "Cluster ID:", metadata.Cluster)
	}
	return err
}

func unregister(ctx context.Context, terminal Terminal, client *admin.Client, id int32) error {
	request := kmsg.NewPtrUnregisterBrokerRequest()
	request.BrokerID = id
	versions, err := client.ApiVersions(ctx)
	if err != nil {
		return err
	}
	for _, of := range versions {
		if _, _, supported := of.KeyVersions(request.Key()); !supported && of.Err == nil {
			fmt.Fprintln(terminal.Out, "The target cluster does not support the broker unregistration API.")
			return nil
		}
	}
	response, err := request.RequestWith(ctx, client.Requests)
	if err == nil {
		err = admin.RefusedCode(response.ErrorCode, response.ErrorMessage)
	}
	if err == nil {
		fmt.Fprintf(terminal.Out, "Broker %d is no longer registered.\n", id)
	}
	return err
}
