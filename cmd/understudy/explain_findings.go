package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/streaming/journal"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli"
	"understudy/internal/tools/doctor"
)

// explainLast tells the latest failover, and then the findings of doctor that the story would hide.
func explainLast(ctx context.Context, out io.Writer, options explainOptions, overview *journal.Overview) error {
	found, err := brokerFindings(ctx, options, overview)
	overview.Evidence = journal.Evidence{
		Lost: found.ShowLoss(), Silent: errors.Is(err, admin.ErrNoBroker),
		BrokenLink: slices.ContainsFunc(found, func(f doctor.Finding) bool { return f.Kind == doctor.BrokenLink }),
		Troubled: err != nil || slices.ContainsFunc(found, func(f doctor.Finding) bool {
			return f.Severity < doctor.Note || f.Kind == doctor.Incomplete
		}),
	}
	if options.asJSON {
		return printJSON(out, lastFailover(overview, found), overview)
	}
	if _, err := io.WriteString(out, overview.ExplainLast()+unasked(overview, err)); err != nil {
		return err
	}
	return printAfter(out, found)
}

// unasked returns a line for the error of brokerFindings, or "".
func unasked(overview *journal.Overview, err error) string {
	if err == nil || len(overview.Brokers) == 0 {
		return ""
	}
	return "The brokers were not asked what they have truncated: " + err.Error() + ".\n"
}

// printJSON prints data for scripts. While no broker works, they are outdated, and it also returns an error.
func printJSON(out io.Writer, data any, overview *journal.Overview) error {
	if err := cli.PrintJSON(out, data); err != nil || overview.Outage() == "" {
		return err
	}
	return errors.New("no broker runs or answers, so this is the state from before")
}

func printAfter(out io.Writer, found doctor.Findings) error {
	if len(found) == 0 {
		return nil
	}
	if _, err := io.WriteString(out, "\n"); err != nil {
		return err
	}
	return cli.PrintFindings(out, found, "")
}

// brokerFindings returns the findings of doctor about lost records, and about clients that cannot work. It leaves
// out those that the overview tells itself.
func brokerFindings(ctx context.Context, options explainOptions, overview *journal.Overview) (doctor.Findings, error) {
	ctx, cancel := context.WithTimeout(ctx, examineBound)
	defer cancel()
	to, err := brokersOf(options.server, overview)
	if err != nil {
		return nil, err
	}
	client, err := to.Connect(io.Discard, kgo.WithContext(ctx), kgo.DialTimeout(2*time.Second), kgo.RetryTimeout(2*time.Second))
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err) // if the time is up, some brokers were not tried
	}
	defer client.Close()
	state, err := admin.Examine(ctx, client, to)
	if err != nil {
		return nil, err
	}
	if state.Metadata.Cluster != overview.ClusterID {
		return nil, fmt.Errorf("on this machine, %s is %w", to.Servers, admin.ErrOtherCluster)
	}
	return slices.DeleteFunc(doctor.Diagnose(state).CalledAs(options.program), func(f doctor.Finding) bool {
		matters := f.Kind == doctor.RecordsLost || f.Kind == doctor.Incomplete || f.Kind == doctor.BrokenLink ||
			f.Severity == doctor.Critical || f.Kind == doctor.ReadersHindered && f.Severity < doctor.Note
		return !matters || f.Kind == doctor.NoConnection
	}), nil
}

// brokersOf returns how to reach the brokers. If the user has named coordinators, these are the registered
// listeners without TLS and login.
func brokersOf(server string, overview *journal.Overview) (admin.Connection, error) {
	to, err := admin.ConnectionTo(server)
	if err != nil || to.Properties != nil && to.Servers != "" { // a profile
		return to, err
	}
	var plain []string
	for _, broker := range overview.Brokers {
		for _, endpoint := range broker.Endpoints {
			address := endpoint.Address()
			if slices.Contains(strings.Split(to.Servers, ","), address) {
				return to, nil
			}
			if endpoint.Protocol == "PLAINTEXT" {
				plain = append(plain, address)
			}
		}
	}
	if len(plain) == 0 {
		return to, errors.New("give --cluster a profile with bootstrap.servers and a login")
	}
	to.Servers = strings.Join(plain, ",")
	return to, nil
}
