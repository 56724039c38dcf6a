package doctor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/platform/kafkaversion"
	"understudy/internal/platform/socket"
	"understudy/internal/platform/vfs"
	"understudy/internal/process/config"
	"understudy/internal/tools/admin"
)

// DiagnoseFile checks a server.properties or a zoo.cfg. It returns what is wrong, most urgent first.
func DiagnoseFile(path string) (Findings, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var found Findings
	values, err := config.ParseProperties(data)
	if err != nil {
		found.add(Critical, path+" cannot be read: "+err.Error()+".", "Correct the line.")
		return found, nil //nolint:nilerr // the finding has it
	}
	var warnings []config.Warning
	var advice Findings
	if _, isMember := values["dataDir"]; isMember {
		var member *config.Zoo
		if member, warnings, err = config.LoadZoo(path, nil, false); err == nil {
			advice = adviseMember(member)
		}
	} else {
		var broker *config.Broker
		if broker, warnings, err = config.LoadBroker(path, nil, false); err == nil {
			advice = slices.Concat(adviseBroker(broker), adviseTokens(broker), adviseWayBack(broker))
		}
	}
	if errors.As(err, new(config.Problems)) {
		found.addRefusal(err)
	} else if err != nil {
		return nil, err
	}
	found = append(found, advice...)
	for _, w := range warnings {
		remedy := "Remove the line, or check what you wanted with it."
		if successor := config.SuccessorOf(w.Key); successor != "" {
			remedy = "Set " + successor + " in its place."
		} else if w.Key == kafkaversion.ProtocolKey { // without the line, Apache's broker would raise it permanently
			remedy = "Leave the line while Apache's broker uses this file. To see the way to migrate, run doctor with a broker's address."
		}
		found.add(Note, w.String()+".", remedy).reason = w.Message
	}
	return found.Sorted(), nil
}

// sentence makes a sentence of part of an error message.
func sentence(text string) string { return strings.ToUpper(text[:1]) + text[1:] + "." }

func adviseBroker(broker *config.Broker) Findings {
	var found Findings
	if i := slices.IndexFunc(broker.LogDirs, isTemporary); i >= 0 {
		found.add(Critical, "log.dirs has "+broker.LogDirs[i]+", which the system may empty when it starts.", "Use a directory on a disk of its own, for example /var/lib/kafka.")
	}
	if broker.UncleanLeaderElection {
		found.add(Warning, "unclean.leader.election.enable=true elects leaders that lack acknowledged records.", "Remove the line. When a partition needs it, use kafka-leader-election --election-type unclean.")
	}
	var single []string
	for name, factor := range map[string]int16{
		"default.replication.factor":               broker.DefaultReplicationFactor,
		"offsets.topic.replication.factor":         broker.OffsetsTopicReplicationFactor,
		"transaction.state.log.replication.factor": broker.Transactions.TopicReplicationFactor,
	} {
		if factor == 1 {
			single = append(single, name)
		}
	}
	if slices.Sort(single); len(single) > 0 {
		found.add(Warning, "New topics have one replica, which is lost with its disk: "+strings.Join(single, ", ")+" is 1.", "With three or more brokers, set 3. Existing topics need kafka-reassign-partitions.")
	}
	minimum, _ := strconv.Atoi(broker.Values["min.insync.replicas"]) // it is checked; not given: 0
	switch factor := int(broker.DefaultReplicationFactor); {
	case minimum > 1 && minimum >= factor:
		found.add(Warning, "min.insync.replicas is not lower than default.replication.factor, so writes with acks=all fail as soon as one broker stops.", "Use 2 with 3 replicas.")
	case minimum < 2 && factor > 2:
		found.add(Note, "min.insync.replicas is 1, so a record can be acknowledged by one broker alone, and lost with it.", "Set min.insync.replicas=2.")
	}
	hosts, _, _ := strings.Cut(broker.ZooKeeperConnect, "/")
	if count := strings.Count(hosts, ",") + 1; count > 1 || isOneMachine(hosts) {
		found = append(found, adviseQuorum(count)...)
	}
	for _, listener := range broker.AdvertisedListeners {
		if address := net.ParseIP(listener.Host); listener.Host == "localhost" || address != nil && address.IsLoopback() {
			found.add(Note, "Clients on other machines cannot connect: the listener "+listener.Listener+" has the address "+listener.Host+".", "Set advertised.listeners to a name that the clients can resolve.")
		}
	}
	return found
}

// isOneMachine reports whether a server, with or without a port, is known to be one machine. A name can represent all
// members of an ensemble.
func isOneMachine(server string) bool {
	host, _, err := net.SplitHostPort(server)
	if err != nil {
		host = strings.Trim(server, "[]")
	}
	ctx, cancel := context.WithTimeout(context.Background(), admin.BrokerTimeout)
	defer cancel()
	ips, err := socket.Lookup(ctx, host)
	return err == nil && !socket.HasSeveralMachines(ips)
}

func adviseMember(settings *config.Zoo) Findings {
	var found Findings
	if isTemporary(settings.DataDir) {
		found.add(Critical, "dataDir is "+settings.DataDir+", which the system may empty when it starts.", "Use a directory on a disk of its own, for example /var/lib/zookeeper.")
	}
	for _, dir := range slices.Compact([]string{settings.DataDir, settings.DataLogDir}) {
		if total, usable := vfs.VolumeSize(dir); isFull(total, usable) {
			found.add(Warning, fmt.Sprintf("The disk with %s is %d %% full. When it is full, the coordinator cannot store changes.", dir, 100-usable*100/total), "Enlarge the disk, or remove other files from it.")
		}
	}
	return append(found, adviseMembers(settings)...)
}

// adviseQuorum checks how many members there are.
func adviseQuorum(count int) Findings {
	var found Findings
	switch {
	case count == 1:
		found.add(Note, "There is one coordinator. Without it, no partition can get a new leader.", "Run three, on different machines.")
	case count%2 == 0:
		found.add(Warning, fmt.Sprintf("%d coordinators survive no more losses than %d.", count, count-1), "Run an odd number: three, or five.")
	}
	return found
}

func isTemporary(dir string) bool {
	return strings.HasPrefix(filepath.ToSlash(filepath.Clean(dir))+"/", "/tmp/")
}
