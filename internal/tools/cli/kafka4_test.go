package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"understudy"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

// The cluster has one obstacle of each kind. The commands of the findings remove KRaft's leftovers.
func TestDoctorForKafka4(t *testing.T) {
	longtest.Slow(t)
	cluster, err := understudy.Start(t.Context(), understudy.Config{Data: t.TempDir(), Properties: map[string]string{
		"offsets.topic.num.partitions": "1", "delegation.token.master.key": "secret",
	}})
	must.NoError(t, err)
	t.Cleanup(func() {
		if err := cluster.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
	t.Setenv(clusterVariable, cluster.Kafka()[0])
	client := func(options ...kgo.Opt) *kgo.Client {
		made, err := kgo.NewClient(append(options, kgo.SeedBrokers(cluster.Kafka()...))...)
		must.NoError(t, err)
		t.Cleanup(made.Close)
		return made
	}
	limit := "1000000"
	if _, err := kadm.NewClient(client()).CreateTopic(t.Context(), 1, 1, map[string]*string{"message.timestamp.difference.max.ms": &limit, "segment.bytes": &limit}, "songs"); err != nil {
		t.Fatal(err)
	}
	old := client(kgo.ClientID("ancient"), kgo.MaxVersions(kversion.V0_10_2()), kgo.DisableIdempotentWrite())
	if err := old.ProduceSync(t.Context(), &kgo.Record{Topic: "songs"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	payer := client(kgo.ClientID("payer"), kgo.TransactionalID("payer"))
	err = errors.Join(payer.Ping(t.Context()), payer.BeginTransaction(), payer.ProduceSync(t.Context(), &kgo.Record{Topic: "songs"}).FirstErr(),
		payer.EndTransaction(t.Context(), kgo.TryCommit))
	must.NoError(t, err)
	modern := client(kgo.ClientID("modern"), kgo.ConsumerGroup("choir"), kgo.ConsumeTopics("songs"), kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()))
	if err := modern.PollFetches(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	if output := runCommand(t, `znode create /migration {"kraft_metadata_offset":7}`, "") + runCommand(t,
		`znode set /brokers/topics/songs/partitions/0/state {"controller_epoch":50,"leader":1,"version":1,"leader_epoch":0,"isr":[1]}`, "",
	); strings.Contains(output, "error") {
		t.Fatal(output)
	}
	// await returns the command of the finding with the last of the texts, when all are found and the unwanted ones not.
	await := func(wanted, unwanted []string) (command string) {
		t.Helper()
		for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
			cmd, doctor := &cobra.Command{}, target{}
			doctor.register(cmd)
			cmd.SetContext(t.Context())
			found, _, err := doctor.examineForKafka4(cmd)
			text, right := fmt.Sprint(found), err == nil
			for _, want := range wanted {
				right = right && strings.Contains(text, want)
			}
			for _, want := range unwanted {
				right = right && !strings.Contains(text, want)
			}
			for _, one := range found {
				if strings.Contains(one.Problem, wanted[len(wanted)-1]) {
					command = one.Command
				}
			}
			if right {
				return command
			}
			if time.Since(began) > time.Minute {
				t.Fatalf("%s, %v\nwant %q without %q", text, err, wanted, unwanted)
			}
		}
	}
	run := func(commands string) {
		for command := range strings.SplitSeq(commands, " && ") {
			if output := runCommand(t, strings.TrimPrefix(command, "understudy "), ""); strings.Contains(output, "error") {
				t.Fatalf("%s: %s", command, output)
			}
		}
	}
	run(await([]string{
		`The client "ancient" at 127.0.0.1`, "Produce v2", `migration: "payer" at`, "delegation.token.master.key, which is set on broker 1",
		"message.timestamp.difference.max.ms, which these topics have: songs", "end of the migration: choir",
		"segment.bytes, which these topics have: songs", "/migration shows",
	}, []string{`"modern"`, "not checked", "cannot load"}))
	run(await([]string{"a later controller epoch in their state: songs-0"}, []string{"/migration"}))
	await([]string{"Old clients are known only"}, []string{"controller epoch", "No broker is the controller"})
}
