package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"understudy/internal/tools/fleet"
)

type hostileOptions struct {
	runOptions
	connections int
	during      time.Duration
	only        []string
	nice        int
}

func hostileCommand() *cobra.Command {
	var options hostileOptions
	cmd := benchmark("hostile", "Measure what clients notice while others misbehave before they log in", &options.runOptions, options.run)
	cmd.PreRunE = options.check
	cmd.Flags().IntVar(&options.connections, "connections", 4000, "attackers, each with one connection at a time")
	cmd.Flags().DurationVar(&options.during, "during", 10*time.Second, "how long each attack is measured, and the time before it")
	cmd.Flags().StringSliceVar(&options.only, "only", attackNames, "which attacks")
	cmd.Flags().IntVar(&options.nice, "nice", 19, "the attackers' priority for processor time; 0 is that of the servers")
	cmd.Flags().StringVar(&options.profile, "profile", "", "write understudy's processor profiles into this folder")
	return cmd
}

// hostilePace is the time between two requests of a measured client.
const hostilePace = 5 * time.Millisecond

func (o *hostileOptions) check(*cobra.Command, []string) error {
	for _, name := range o.only {
		if attacks[name] == nil {
			return fmt.Errorf("--only %s: choose from %s", name, strings.Join(attackNames, ", "))
		}
	}
	return nil
}

func (o *hostileOptions) run(ctx context.Context, r *run) error {
	fmt.Printf("one broker, whose clients use TLS and passwords, and one coordinator, whose clients may use TLS; one request at a time, every %v;\n", hostilePace)
	fmt.Printf("%v alone, then while %d attackers on this machine (nice %d) attack another server like it, and then while they attack this one\n\n", o.during, o.connections, o.nice)
	fmt.Printf("%-14s %-10s %14s %16s %16s %16s %16s\n", "", "", "attackers'", "alone, ms", "another's, ms", "attacked, ms", "memory, MiB")
	fmt.Printf("%-14s %-10s %14s %16s %16s %16s %16s\n", "server", "attack", "connections", "p50, p99", "p50, p99", "p50, p99", "before, most")
	return r.each("hostile", func(dir string, program *fleet.Program) error { return hostileOn(ctx, o, dir, program) })
}

func hostileOn(ctx context.Context, options *hostileOptions, dir string, program *fleet.Program) error {
	f, err := startHostile(ctx, filepath.Join(dir, "measured"), program)
	if err != nil {
		return err
	}
	defer f.KillAll()
	// Attacks on the other servers take as much processor time, so they show what the machine adds.
	others, err := startHostile(ctx, filepath.Join(dir, "others"), program)
	if err != nil {
		return err
	}
	defer others.KillAll()
	broker, member := f.Brokers[0], f.Members[0]
	produce, closeProducer, err := openProducer(ctx, broker)
	if err != nil {
		return err
	}
	defer closeProducer()
	session, err := connectSession(member.Addr, "/hostile")
	if err != nil {
		return err
	}
	defer session.conn.Close()
	write := func(context.Context) error { return session.do(session.request("setData")) }
	for _, attack := range options.only {
		for _, target := range []struct {
			node        *fleet.Node
			addr, other string
			request     func(context.Context) error
		}{{broker, broker.Second, others.Brokers[0].Second, produce}, {member, member.Addr, others.Members[0].Addr, write}} {
			row, err := options.measureAttack(ctx, attack, target.addr, target.other, target.node, target.request)
			if err != nil {
				return fmt.Errorf("%s: %s: %w", target.node.Name, attack, err)
			}
			fmt.Printf("%-14s %-10s %s\n", target.node.Name, attack, row)
		}
	}
	bounded, cancel := stopping(ctx)
	defer cancel()
	return errors.Join(f.Stop(bounded), others.Stop(bounded))
}

// startHostile starts a broker whose second listener wants a password, and a member whose client
// port also serves TLS and passwords.
func startHostile(ctx context.Context, dir string, program *fleet.Program) (*fleet.Fleet, error) {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, err
	}
	options := fleetOptions(dir, program, 1, 1)
	if err := secured(&options, "SASL_SSL"); err != nil {
		return nil, err
	}
	options.BrokerProperties["listener.name.clients.sasl.enabled.mechanisms"] = "PLAIN"
	options.BrokerProperties["listener.name.clients.plain.sasl.jaas.config"] = `org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";`
	jaas := filepath.Join(dir, "jaas.conf")
	options.MemberProperties = map[string]string{
		"client.portUnification": "true", "ssl.clientAuth": "none", "ssl.keyStore.location": options.BrokerProperties["ssl.keystore.location"],
		"java.security.auth.login.config": jaas,
	}
	if err := os.WriteFile(jaas, []byte(`Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_alice="secret"; };`), 0o600); err != nil {
		return nil, err
	}
	return startFleet(ctx, options)
}

// openProducer returns a function that produces one record over TLS, as a user with a password.
func openProducer(ctx context.Context, broker *fleet.Node) (produce func(context.Context) error, closeClient func(), err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Second), kgo.DialTLSConfig(clientTLS), kgo.SASL(plain.Auth{User: "alice", Pass: "secret"}.AsMechanism()),
		kgo.DefaultProduceTopic("hostile"), kgo.ProducerLinger(0))
	if err != nil {
		return nil, nil, err
	}
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 1, 1, nil, "hostile"); err != nil {
		client.Close()
		return nil, nil, err
	}
	value := make([]byte, 100)
	return func(ctx context.Context) error { return client.ProduceSync(ctx, &kgo.Record{Value: value}).FirstErr() }, client.Close, nil
}

// measureAttack measures a client's requests without an attack, with one on another server, and with
// one on its own.
func (o *hostileOptions) measureAttack(ctx context.Context, attack, addr, other string, server *fleet.Node, request func(context.Context) error) (string, error) {
	alone, before, err := o.measureRequests(ctx, server, request)
	if err != nil {
		return "", err
	}
	elsewhere, _, _, err := o.measureDuring(ctx, attack, other, server, request)
	if err != nil {
		return "", err
	}
	attacked, most, opened, err := o.measureDuring(ctx, attack, addr, server, request)
	if err != nil {
		return "", err
	}
	both := func(q quantiles) string { return ms2(q.median) + "  " + ms2(q.p99) }
	return fmt.Sprintf("%14s %16s %16s %16s %16s", opened, both(alone), both(elsewhere), both(attacked), fmt.Sprintf("%d  %d", before>>10, most>>10)), nil
}

// measureDuring is measureRequests during an attack on an address. opened is how many connections the
// attackers have opened.
func (o *hostileOptions) measureDuring(ctx context.Context, attack, addr string, server *fleet.Node, request func(context.Context) error) (q quantiles, most int, opened string, err error) {
	self, err := os.Executable()
	if err != nil {
		return q, 0, "", err
	}
	// Attackers usually have machines of their own. Here they get the processor time that the servers
	// leave.
	attackers := exec.CommandContext(ctx, "nice", "-n", fmt.Sprint(o.nice), self, "attack", attack, addr, server.Name, fmt.Sprint(o.connections), o.during.String())
	var output bytes.Buffer
	attackers.Stdout, attackers.Stderr = &output, os.Stderr
	if err := attackers.Start(); err != nil {
		return q, 0, "", err
	}
	q, most, err = o.measureRequests(ctx, server, request)
	err = errors.Join(err, attackers.Wait())
	return q, most, strings.TrimSpace(output.String()), err
}

// measureRequests sends requests for a while. It returns how long they took, and the most memory, in
// KiB, that the server had in that time.
func (o *hostileOptions) measureRequests(ctx context.Context, server *fleet.Node, request func(context.Context) error) (q quantiles, most int, err error) {
	var took []time.Duration
	for began := time.Now(); time.Since(began) < o.during; time.Sleep(hostilePace) {
		sent := time.Now()
		if err := request(ctx); err != nil {
			return q, 0, err
		}
		took = append(took, time.Since(sent))
		memory, err := memoryKiB(server.Process().PID(), "VmRSS")
		if err != nil {
			return q, 0, err
		}
		most = max(most, memory)
	}
	return summarise(took), most, nil
}
