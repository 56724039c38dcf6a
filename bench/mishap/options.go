package main

import (
	"context"
	"fmt"
	"log"
	"maps"
	"path/filepath"
	"strings"
	"time"

	"understudy/bench/rig"
	"understudy/internal/tools/fleet"
)

const (
	killAfter = 30 * time.Second // as in Kubernetes

	// The limits of a small container. Apache's brokers always have a heap of that size, and with so few
	// processors they never keep up with their clients.
	processorLimit      = 0.3
	processorLimitOfJVM = 1
	memoryLimit         = 256 << 20

	// throttleRate is the bytes a second of each client and of replication: half of a burst.
	throttleRate = 2_500_000
)

// options returns the configuration, which is the same for both programs, apart from the limits.
func (s *schedule) options(dir string, program fleet.Program) rig.Options {
	program.Await = func(context.Context, string, string) error { return nil } // it may need a later step to get ready
	choose := func(int) *fleet.Program { return &program }
	options := rig.Options{Machines: true, Bound: returnBound, KillAfter: killAfter, Log: log.Println, Options: fleet.Options{
		Dir: dir, Members: s.members, Brokers: s.brokers, MemberProgram: choose, BrokerProgram: choose,
		MemberProperties: map[string]string{"tickTime": "2000", "minSessionTimeout": "4000", "maxSessionTimeout": "40000"}, // zoo_sample.cfg
		BrokerProperties: map[string]string{
			"min.insync.replicas":            fmt.Sprint(s.minInsync),
			"transaction.state.log.min.isr":  fmt.Sprint(s.minInsync),
			"unclean.leader.election.enable": fmt.Sprint(s.unclean),
			"log.cleaner.dedupe.buffer.size": "2097152", // Apache's broker allocates it at each start
		},
	}}
	if s.flushed {
		options.BrokerProperties["log.flush.interval.messages"] = "1"
	}
	if s.compacted {
		options.BrokerProperties["log.cleaner.backoff.ms"] = "1000"
	}
	if s.throttled { // the default window is longer than a burst
		maps.Copy(options.BrokerProperties, map[string]string{"quota.window.num": "2", "replication.quota.window.num": "2"})
	}
	if s.limited {
		options.Processors = processorLimitOfJVM
	}
	if s.limited && program.IsUnderstudy() {
		options.Processors = processorLimit
		options.BrokerProgram = func(int) *fleet.Program { return rig.WithMemory(&program, memoryLimit) }
	}
	s.addSecurity(&options.Options)
	return options
}

// addSecurity adds a listener at which brokers log in. The rig's own questions stay on the first one.
func (s *schedule) addSecurity(options *fleet.Options) {
	if s.rights == noAuthorizer && !s.secured {
		return
	}
	settings, listener := options.BrokerProperties, "SASL_PLAINTEXT"
	if s.secured {
		listener = "SASL_SSL"
		maps.Copy(settings, map[string]string{
			"ssl.keystore.type": "PEM", "ssl.keystore.location": filepath.Join(options.Dir, keyFile),
			"ssl.truststore.type": "PEM", "ssl.truststore.location": filepath.Join(options.Dir, certificateFile),
		})
	}
	options.SecondListener = listener
	maps.Copy(settings, map[string]string{
		"inter.broker.listener.name": listener, "sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.inter.broker.protocol": "PLAIN",
		"listener.name." + strings.ToLower(listener) + ".plain.sasl.jaas.config": plainLogin +
			fmt.Sprintf(`username="kafka" password=%q user_kafka=%[1]q user_%s=%[1]q;`, password, user),
	})
	if s.rights != noAuthorizer {
		settings["authorizer.class.name"], settings["super.users"] = "kafka.security.authorizer.AclAuthorizer", "User:ANONYMOUS;User:"+user
	}
	if s.rights == superUser {
		settings["super.users"] += ";User:kafka"
	}
}

// topicSettings are those of the clients' topics.
func (s *schedule) topicSettings() map[string]string {
	settings := map[string]string{}
	if s.compacted {
		maps.Copy(settings, map[string]string{"cleanup.policy": "compact", "segment.ms": "2000", "min.cleanable.dirty.ratio": "0"})
	}
	if s.throttled {
		maps.Copy(settings, map[string]string{"leader.replication.throttled.replicas": "*", "follower.replication.throttled.replicas": "*"})
	}
	return settings
}
