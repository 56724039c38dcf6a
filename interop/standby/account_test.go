package standby

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/harness"
)

// counts has how often each VALUE/PARTITION occurs.
type counts map[string]int

// copies returns how many records have a value, and in how many partitions they are.
func (c counts) copies(value string) (records, places int) {
	for partition := range partitions {
		count := c[fmt.Sprint(value, "/", partition)]
		records, places = records+count, places+min(count, 1)
	}
	return records, places
}

// read returns the committed records of a topic of the standby, which must have no transaction that hangs.
func (s *stage) read(topic string) counts {
	reader := s.client(s.Standby, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer reader.Close()
	var ends kadm.ListedOffsets
	harness.Until(s.t, "the end of the transactions in "+topic, func() error {
		stable, stableErr := kadm.NewClient(reader).ListCommittedOffsets(s.t.Context(), topic)
		var err error
		if ends, err = kadm.NewClient(reader).ListEndOffsets(s.t.Context(), topic); !reflect.DeepEqual(stable, ends) {
			err = errors.Join(err, fmt.Errorf("they are stable up to %v of %v", stable, ends))
		}
		return errors.Join(err, stableErr, ends.Error())
	})
	found, unread := counts{}, ends[topic]
	maps.DeleteFunc(unread, func(_ int32, end kadm.ListedOffset) bool { return end.Offset == 0 })
	for len(unread) > 0 {
		for _, r := range harness.Consume(s.t, reader, 1) {
			if !r.Attrs.IsControl() && r.Value != nil {
				found[fmt.Sprintf("%s/%d", r.Value, r.Partition)]++
			}
			if r.Offset+1 >= unread[r.Partition].Offset {
				delete(unread, r.Partition)
			}
		}
	}
	return found
}

// account ends the load, and compares what the clients have said with the standby's topics, which it returns.
func (s *stage) account() map[string]counts {
	a := s.clients
	a.awaitProgress()
	a.awaitEvent("done", "held")
	a.nextPhase()
	a.awaitEvent("done", "idempotent", "transactional")
	stored := map[string]counts{"plain": s.read("plain"), "atomic": s.read("atomic"), "held": s.read("held")}
	s.checkProducers(stored)
	s.checkConsumers(stored)
	if s.failover {
		s.awaitNewCounts()
	} else if !s.quick {
		stored["counts"] = s.checkCounts(stored["plain"])
	}
	a.stop()
	return stored
}

func (s *stage) checkProducers(stored map[string]counts) {
	t, lost, loss := s.t, 0, s.status().State.Loss
	for role, topic := range map[string]string{"idempotent": "plain", "transactional": "atomic", "held": "held"} {
		s.clients.each(func(name string, events []event) {
			whole := map[bool]int{true: 1, false: partitions}[role == "idempotent"]
			ends := ofKind(events, "acked", "aborted", "failed")
			for i, e := range ends {
				records, places := stored[topic].copies(e.value())
				// The source has told of it, or its answer was lost with the source.
				mayLack := s.failover && (strings.HasSuffix(e.value(), ".cut") || e.phase == cut) && (e.phase == cut || e.kind == "failed")
				if s.failover && e.phase < cut {
					copiedMs := max(loss.CompleteMs, s.copiedMs) // an early time excuses no loss
					mayLack = e.atMs >= copiedMs
					// A commit is acknowledged before its markers are written. They are there when the next transaction ends.
					if role == "transactional" && i+1 < len(ends) && strings.Contains(s.torn, name) {
						mayLack = e.atMs >= loss.CompleteMs && ends[i+1].atMs >= copiedMs
					}
				}
				switch {
				case records > places || places > whole:
					t.Errorf("%s is there more than once", e.value())
				case e.kind == "aborted" && records > 0:
					t.Errorf("%s was aborted, and is visible", e.value())
				case e.kind == "acked" && records < whole && !mayLack:
					t.Errorf("%s was acknowledged in phase %d, and has %d records", e.value(), e.phase, records)
				case records > 0 && records < whole && !strings.Contains(s.torn, name):
					t.Errorf("%s is torn, and no failover has listed it", e.value())
				case e.kind == "failed" && (role == "idempotent" || role == "held" && !s.failover):
					t.Errorf("%s has failed: %s", name, e.detail)
				case e.kind == "failed":
					t.Logf("%s has failed in phase %d: %s", name, e.phase, e.detail)
				case e.kind == "acked" && records < whole:
					lost++
				}
			}
		}, role)
	}
	if s.failover && (lost == 0 || len(stored["held"]) > 0) {
		t.Errorf("the failover has lost %d records, and of the open transactions it shows %v", lost, stored["held"])
	}
}

// produced matches the values of the producers.
var produced = regexp.MustCompile(`^[-.\w]+/\d$`)

func (s *stage) checkConsumers(stored map[string]counts) {
	tally := func(events []event) counts {
		read := counts{}
		for _, e := range ofKind(events, "read") {
			read[e.detail]++
		}
		return read
	}
	all := maps.Clone(stored["plain"])
	maps.Copy(all, stored["atomic"])
	s.clients.until("consumers that have all records", func(name string, events []event) string {
		want, read := all, tally(events)
		if strings.HasPrefix(name, "sarama") || strings.HasPrefix(name, "kafka-go") {
			want = stored["plain"]
		}
		missing := slices.DeleteFunc(slices.Sorted(maps.Keys(want)), func(value string) bool { return read[value] > 0 })
		if len(missing) > 0 {
			return fmt.Sprintf("lacks %d records, such as %s", len(missing), missing[0])
		}
		return ""
	}, "running", "restarted")
	s.clients.each(func(name string, events []event) {
		var wrong []string
		// Without leader epochs, a position beyond the cut is out of range, and these reset to the start.
		resets := s.failover && slices.Contains([]string{"sarama-running", "kafka-go-running", "java" + oldJava + "-running"}, name)
		repeats := s.failover || strings.HasPrefix(name, "sarama") // it commits only once a second
		for value, count := range tally(events) {
			first := strings.Contains(value, ".0/") && !resets
			if (count > 1 && (!repeats || first)) || (all[value] == 0 && (!s.failover || !produced.MatchString(value))) {
				wrong = append(wrong, fmt.Sprintf("%q %d times", value, count))
			}
		}
		if slices.Sort(wrong); len(wrong) > 0 {
			s.t.Errorf("%s has read %s\nits warnings: %s", name, harness.Clip(strings.Join(wrong, ", ")), harness.Clip(fmt.Sprint(ofKind(events, "warned"))))
		}
	}, "running", "restarted")
	s.t.Logf("the consumers have %d records", len(all))
}

// awaitNewCounts expects that Kafka Streams commits again. Its counts need not be exact after a failover.
func (s *stage) awaitNewCounts() {
	s.clients.until("a commit of the last count", func(_ string, events []event) string {
		counted := ofKind(events, "counted")
		if records, _ := s.read("counts").copies(counted[len(counted)-1].value()); records == 0 {
			return "lacks it"
		}
		return ""
	}, "streams")
}

// checkCounts expects each number once, up to how many records each producer has.
func (s *stage) checkCounts(plain counts) (got counts) {
	totals := counts{}
	for value := range plain {
		name, _, _ := strings.Cut(value, "-idempotent")
		totals[name+"-idempotent"]++
	}
	eventually(s.t, "the last counts", func() error {
		got = s.read("counts")
		for name, total := range totals {
			if records, _ := got.copies(fmt.Sprint(name, ".", total)); records == 0 {
				return fmt.Errorf("%s has not reached %d", name, total)
			}
		}
		return nil
	})
	for value, count := range got {
		if count > 1 {
			s.t.Errorf("Kafka Streams has counted %s %d times", value, count)
		}
	}
	if len(got) != len(plain) {
		s.t.Errorf("Kafka Streams has made %d counts of %d records", len(got), len(plain))
	}
	return got
}
