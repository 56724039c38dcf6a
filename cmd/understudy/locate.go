package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"understudy/internal/process/container"
	"understudy/internal/process/kubernetes"
)

// location holds the flags of "container locate".
type location struct{ node, rackLabel, service, host, listeners string }

func locateCommand() *cobra.Command {
	var l location
	cmd := &cobra.Command{
		Use:   "locate --node NAME",
		Short: "Ask Kubernetes for a broker's rack, and for its address for clients outside",
		Long: "Writes broker.rack and advertised.listeners to " + container.LocationFile + `, where the broker's container
reads them. The Helm chart runs this command before each broker.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
			api, err := kubernetes.New(host, port, os.DirFS(kubernetes.AccountFolder))
			if err != nil {
				return err
			}
			text, err := l.properties(cmd.Context(), api, cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			fmt.Fprint(cmd.OutOrStdout(), text)
			return os.WriteFile(container.LocationFile, []byte(text), 0o644)
		},
	}
	cmd.Flags().StringVar(&l.node, "node", "", "the pod's node")
	cmd.Flags().StringVar(&l.rackLabel, "rack-label", "", "the label of the node that is the rack")
	cmd.Flags().StringVar(&l.service, "service", "", "the broker's own Service, whose address the listener EXTERNAL advertises")
	cmd.Flags().StringVar(&l.host, "host", "", "the host to advertise instead of that of the load balancer or the node")
	cmd.Flags().StringVar(&l.listeners, "listeners", "", "the other advertised listeners")
	_ = cmd.MarkFlagRequired("node") // it exists
	cmd.MarkFlagsRequiredTogether("service", "listeners")
	return cmd
}

// properties returns the lines for server.properties. It waits as long as a load balancer has no address.
func (l location) properties(ctx context.Context, api *kubernetes.API, progress io.Writer) (string, error) {
	text := ""
	if l.rackLabel != "" {
		rack, err := api.Label(ctx, l.node, l.rackLabel)
		if err != nil {
			return "", err
		}
		text = "broker.rack=" + rack + "\n"
	}
	if l.service == "" {
		return text, nil
	}
	for attempt := 0; ; attempt++ {
		address, err := api.Address(ctx, l.service, l.node, l.host)
		if !errors.Is(err, kubernetes.ErrPending) {
			return text + "advertised.listeners=" + l.listeners + ",EXTERNAL://" + address + "\n", err
		}
		if attempt == 0 {
			fmt.Fprintln(progress, "waiting for", err)
		}
		time.Sleep(2 * time.Second)
	}
}
