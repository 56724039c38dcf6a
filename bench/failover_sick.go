package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"understudy/bench/rig"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

// A sick machine stops no write, so the longest gap says little. Its rows measure how long acknowledgements take once the
// cluster has had time to react. Each row has one round on a new cluster, because brokers remember a relapse.

const (
	sickPartitions  = 6
	sickEvery       = 50 * time.Millisecond // one record to each partition at this pace
	sickRecordBytes = 2000                  // more than a packet
	sickKilobits    = 300                   // a quarter of what a leader sends to its followers
	// The records that are sent between these two times of a sickness are measured.
	sickFrom, sickUntil = 15 * time.Second, 35 * time.Second
	sickGoal            = time.Second
	// sickPatience gives the producer the 30 s for a request that Java's has by default.
	sickPatience = 12 * time.Second
	doctorBound  = time.Minute
)

// sickRow is one row of the table of sick machines. The sickness gets a broker that stays well.
type sickRow struct {
	fault
	sickness func(other *fleet.Node) rig.Sickness
}

func sick(name string, sickness rig.Sickness, what string) sickRow {
	return sickRow{fault{name: name, brokers: aLeader, what: what}, func(*fleet.Node) rig.Sickness { return sickness }}
}

func (s sickRow) on(brokers choice, member string) sickRow {
	s.brokers, s.member = brokers, member
	return s
}

var sickRows = []sickRow{
	sick("loss", rig.Loss(0.2), "a broker loses 20 % of its packets"),
	sick("loss-mild", rig.Loss(0.05), "a broker loses 5 % of its packets"),
	sick("uplink", rig.Uplink(sickKilobits), "a broker sends 300 kbit/s"),
	sick("downlink", rig.Downlink(sickKilobits), "a broker receives 300 kbit/s"),
	sick("mtu", rig.SmallMTU(1400), "a broker loses its packets above 1,400 bytes"),
	sick("processor", rig.Starved(0.05), "a broker runs for 5 % of the time"),
	sick("slow-disk", rig.SlowWrites(100*time.Millisecond), "a broker's disk takes 100 ms for each write"),
	{
		fault{name: "one-way-loss", brokers: aLeader, what: "20 % of the packets from one broker to another are lost"},
		func(other *fleet.Node) rig.Sickness { return rig.LossTo(other, 0.2) },
	},
	{
		fault{name: "one-way-narrow", brokers: aLeader, what: "one broker sends 300 kbit/s to another"},
		func(other *fleet.Node) rig.Sickness { return rig.UplinkTo(other, sickKilobits) },
	},
	sick("loss-controller", rig.Loss(0.2), "the controller loses 20 % of its packets").on(theController, ""),
	sick("loss-leading", rig.Loss(0.2), "the controller and the coordinators' leader lose 20 % of their packets").on(theController, "leader"),
}

// allSick selects all sickRows in --only.
const allSick = "sick"

func (o *failoverOptions) runSick(ctx context.Context, r *run) error {
	rows := slices.DeleteFunc(slices.Clone(sickRows), func(row sickRow) bool { return !o.wants(row.name) && !o.wants(allSick) })
	if len(rows) == 0 || o.clients {
		return nil
	}
	fmt.Printf("\nsick machines: %d partitions, a record of %d bytes to each every %v; a request may take 30 s; one round;\n",
		sickPartitions, sickRecordBytes, sickEvery)
	fmt.Printf("p99 of the acknowledgements of the records from %v to %v after the start, in ms; \">\": only the repair ended the wait\n", sickFrom, sickUntil)
	if why := rig.Missing(); why != "" {
		fmt.Println("  not measured:", why)
		return nil
	}
	fmt.Printf("%-44s %10s %8s %6s %8s   %-12s %s\n", "", "p99", "target", "lost", "doubled", "sick", fmt.Sprint("doctor names, at ", sickFrom))
	var failed []error
	for _, row := range rows {
		fmt.Println(row.what)
		for _, c := range o.theCasts(r) {
			if err := row.measure(ctx, r, c); err != nil {
				failed = append(failed, fmt.Errorf("%s, %s: %w", row.name, c.name, err))
			}
		}
	}
	return errors.Join(failed...)
}

// sickRound is what a row has seen.
type sickRound struct {
	broker        *fleet.Node
	began, healed time.Time
	warnings      []string // of doctor

	mu   sync.Mutex
	acks []acknowledgement
}

type acknowledgement struct{ sent, arrived time.Time }

func (s *sickRound) acknowledged(sent time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.acks = append(s.acks, acknowledgement{sent, time.Now()})
}

func (s sickRow) measure(ctx context.Context, r *run, c cast) error {
	dir, err := r.folder(s.name)
	if err != nil {
		return err
	}
	t, err := c.open(ctx, dir, true, zones{})
	if err != nil {
		return err
	}
	defer t.Close()
	if err := t.Network.SplitPackets(ctx); err != nil {
		return err
	}
	round := &sickRound{}
	err = t.start(ctx, c, trial.LoadConfig{
		Partitions: sickPartitions, Every: sickEvery, RequestTimeout: sickPatience, Acknowledged: round.acknowledged,
		Next: func() ([]byte, error) {
			value := make([]byte, sickRecordBytes)
			_, err := rand.Read(value) // the producer compresses
			return value, err
		},
	})
	if err != nil {
		return err
	}
	account, err := t.rounds(ctx, 1, func(ctx context.Context) error { return round.play(ctx, t, s, r.binary) })
	if ctx.Err() == nil && !round.healed.IsZero() {
		round.print(c, account)
	}
	return err
}

func (s *sickRound) play(ctx context.Context, t *testbed, row sickRow, binary string) error {
	if err := fleet.Sleep(ctx, clientsRest); err != nil {
		return err
	}
	victims, broker, err := t.victims(ctx, row.fault)
	if err != nil {
		return err
	}
	other := t.Brokers[broker.ID%len(t.Brokers)]
	s.broker, s.began = broker, time.Now()
	if err := t.Play(ctx, t.Sicken(row.sickness(other), victims...).For(sickFrom)); err != nil {
		return err
	}
	s.warnings = askDoctor(ctx, binary, t.Bootstrap())
	if err := fleet.Sleep(ctx, time.Until(s.began.Add(sickUntil+sickGoal))); err != nil {
		return err
	}
	s.healed = time.Now()
	return t.Play(ctx, rig.On(rig.Heal, victims...))
}

// askDoctor returns the problems that are more than notes, or why there is no result.
func askDoctor(ctx context.Context, binary string, bootstrap []string) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, doctorBound)
	defer cancel()
	output, err := exec.CommandContext(ctx, binary, "doctor", "-o", "json", strings.Join(bootstrap, ",")).Output() // 1 with warnings
	var findings []struct{ Severity, Problem string }
	if json.Unmarshal(output, &findings) != nil {
		return []string{fmt.Sprint("doctor has failed: ", err)}
	}
	for _, finding := range findings {
		if finding.Severity != "note" {
			warnings = append(warnings, finding.Problem)
		}
	}
	return warnings
}

var subjectOfWarning = regexp.MustCompile(`^Broker \d+|link between brokers \d+ and \d+`)

// named lists the brokers and links that doctor's warnings are about.
func (s *sickRound) named() string {
	var subjects []string
	for _, warning := range s.warnings {
		if subject := subjectOfWarning.FindString(warning); subject != "" {
			subjects = append(subjects, strings.ToLower(subject))
		}
	}
	if slices.Sort(subjects); len(subjects) == 0 {
		return "no broker"
	}
	return strings.Join(slices.Compact(subjects), ", ")
}

// p99 is only a lower bound if more than a hundredth of the records has waited for the repair, or longer.
func (s *sickRound) p99() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var waits []time.Duration
	cutShort := 0
	for _, ack := range s.acks {
		if age := ack.sent.Sub(s.began); age < sickFrom || age >= sickUntil {
			continue
		}
		if ack.arrived.After(s.healed) {
			ack.arrived = s.healed
			cutShort++
		}
		waits = append(waits, ack.arrived.Sub(ack.sent))
	}
	switch {
	case len(waits) == 0:
		return "none"
	case 100*cutShort > len(waits):
		return "> " + ms(summarise(waits).p99)
	}
	return ms(summarise(waits).p99)
}

func (s *sickRound) print(c cast, account trial.Account) {
	target := ""
	if c.name == oursOnOurs {
		target = fmt.Sprint("< ", sickGoal.Milliseconds())
	}
	fmt.Printf("  %-42s %10s %8s %6d %8d   %-12s %s\n", c.title, s.p99(), target, account.Lost, account.Doubled, s.broker.Name, s.named())
	for _, warning := range s.warnings {
		fmt.Println("    doctor:", warning)
	}
}
