package zkserver

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"time"

	"understudy/internal/coordination/ensemble"
	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/platform/metric"
)

// object is a JSON object.
type object = map[string]any

// command is one of the admin server: its names, what it answers, and whether it does so without a quorum.
type command struct {
	names         []string
	answer        func(reporter) object
	withoutQuorum bool
}

var commands = []command{
	{[]string{"configuration", "conf", "config"}, showConfiguration, false},
	{[]string{"connection_stat_reset", "crst"}, func(r reporter) object { r.resetConnections(); return nil }, false},
	{[]string{"connections", "cons"}, func(r reporter) object { return withConnections(r, object{}, true) }, false},
	{[]string{"dirs"}, showDirs, false},
	{[]string{"dump"}, showSessions, false},
	{[]string{"environment", "env", "envi"}, showEnvironment, true},
	{[]string{"get_trace_mask", "gtmk"}, func(r reporter) object { return object{"tracemask": r.server.traceMask.Load()} }, true},
	{[]string{"hash"}, showHash, false},
	{[]string{"is_read_only", "isro"}, func(r reporter) object { return object{"read_only": r.server.readOnly()} }, false},
	{[]string{"last_snapshot", "lsnp"}, showLastSnapshot, false},
	{[]string{"leader", "lead"}, showLeader, false},
	{[]string{"monitor", "mntr"}, showMonitor, true},
	{[]string{"observer_connection_stat_reset", "orst"}, func(reporter) object { return nil }, false}, // observers have no counters
	{[]string{"observers", "obsr"}, showObservers, false},
	{[]string{"ruok"}, func(reporter) object { return nil }, false},
	{[]string{"server_stats", "srvr"}, showServer, false},
	{[]string{"set_trace_mask", "stmk"}, nil, true}, // it has an argument: see ServeHTTP
	{[]string{"stat_reset", "srst"}, func(r reporter) object { r.server.stats.reset(); return nil }, false},
	{[]string{"stats", "stat"}, func(r reporter) object { return withConnections(r, showServer(r), false) }, false},
	{[]string{"voting_view"}, showVoters, false},
	{[]string{"watch_summary", "wchs"}, showWatchSummary, false},
	{[]string{"watches", "wchc"}, showWatches, false},
	{[]string{"watches_by_path", "wchp"}, showWatchesByPath, false},
	{[]string{"zabstate"}, showState, true},
}

func objectOf(settings []setting) object {
	o := object{}
	for _, s := range settings {
		o[s.key] = s.value
	}
	return o
}

func showEnvironment(r reporter) object { return objectOf(r.environment()) }

func showConfiguration(r reporter) object {
	c := objectOf(r.configuration())
	return object{
		"client_port": json.Number(reportedPort(r.server.clientAddress())), "data_dir": c["dataDir"], "data_log_dir": c["dataLogDir"],
		"tick_time": c["tickTime"], "max_client_cnxns": c["maxClientCnxns"], "min_session_timeout": c["minSessionTimeout"],
		"max_session_timeout": c["maxSessionTimeout"], "server_id": c["serverId"], "client_port_listen_backlog": c["clientPortListenBacklog"],
	}
}

func withConnections(r reporter, answer object, details bool) object {
	bySecurity := map[bool][]object{false: {}, true: {}}
	for _, c := range r.clients() {
		st := &c.stats
		o := object{
			"remote_socket_address": strings.TrimPrefix(c.remote, "/"), "interest_ops": 1, "outstanding_requests": c.queued,
			"packets_received": st.received, "packets_sent": st.sent,
		}
		if details {
			maps.Copy(o, object{
				"session_id": c.session, "last_operation": st.lastOp, "established": c.opened.UnixMilli(), "session_timeout": c.timeoutMs,
				"last_cxid": st.lastCxid, "last_zxid": st.lastZxid, "last_response_time": max(st.lastResponse.UnixMilli(), 0),
				"last_latency": st.lastLatency, "min_latency": st.latency.min, "avg_latency": int64(st.latency.average()), "max_latency": st.latency.max,
			})
		}
		bySecurity[c.secure] = append(bySecurity[c.secure], o)
	}
	answer["connections"], answer["secure_connections"] = bySecurity[false], bySecurity[true]
	return answer
}

func showDirs(r reporter) object {
	dataBytes, logBytes := r.diskUse()
	return object{"datadir_size": dataBytes, "logdir_size": logBytes}
}

// showSessions has the latest possible times of expiry, like printSessionSets.
func showSessions(r reporter) object {
	expiries, ephemerals, now := map[int64][]jute.SessionID{}, map[jute.SessionID][]string{}, time.Now().UnixMilli()
	for _, s := range r.sessions() {
		at := now + int64(s.timeoutMs)
		expiries[at] = append(expiries[at], s.id)
		if len(s.ephemerals) > 0 {
			ephemerals[s.id] = s.ephemerals
		}
	}
	return object{"expiry_time_to_session_ids": expiries, "session_id_to_ephemeral_paths": ephemerals}
}

func showHash(r reporter) object {
	zxid, sum := r.checksum()
	return object{"digests": []object{{"zxid": zxid, "digest": int64(sum)}}}
}

func showLastSnapshot(r reporter) object {
	last := r.server.member.Status().LastSnapshot
	if last.At.IsZero() {
		return object{"zxid": "ffffffffffffffff", "timestamp": -1}
	}
	return object{"zxid": fmt.Sprintf("%x", int64(last.Zxid)), "timestamp": last.At.Unix()}
}

// showObservers lists the observers that are connected to the leader. Other members serve none.
func showObservers(r reporter) object {
	status, members, observers := r.server.member.Status(), r.server.member.Members().List(), []object{}
	for _, id := range status.Peers {
		if m := members[roster.NumberOf(id)]; m.Observer && status.Mode == ensemble.ModeLeader {
			observers = append(observers, object{"sid": roster.NumberOf(id), "remote_socket_address": m.QuorumAddress()})
		}
	}
	return object{"synced_observers": status.SyncedObservers, "observers": observers}
}

func showLeader(r reporter) object {
	status := r.server.status()
	if status.Mode == ensemble.ModeStandalone || status.Leader == 0 {
		return object{"error": "server is not initialized"}
	}
	leader := roster.NumberOf(status.Leader)
	return object{"is_leader": status.Leader == status.ID, "leader_id": leader, "leader_ip": r.server.member.Members().List()[leader].Host}
}

func showMonitor(r reporter) object {
	o := object{}
	r.monitor(func(key string, value any) { o[key] = value })
	return o
}

func showServer(r reporter) object {
	sizes := func(s metric.Sizes) object {
		s = s.OrUnknown()
		return object{"last_buffer_size": s.Last, "min_buffer_size": s.Min, "max_buffer_size": s.Max}
	}
	o := r.overview()
	t := &o.traffic
	dataBytes, logBytes := r.diskUse()
	answer := object{
		"version": o.version, "read_only": o.status.Mode == modeReadOnly, "client_response": sizes(t.responses), "node_count": o.nodes,
		"server_stats": object{
			"packets_sent": t.sent, "packets_received": t.received, "client_response_stats": sizes(t.responses), "provider_null": false,
			"server_state": o.status.Mode, "outstanding_requests": o.outstanding, "min_latency": t.latency.min,
			"avg_latency": decimal(t.latency.average()), "max_latency": t.latency.max, "data_dir_size": dataBytes, "log_dir_size": logBytes,
			"last_processed_zxid": o.zxid, "num_alive_client_connections": o.connections, "uptime": o.uptime.Milliseconds(),
			"auth_failed_count": r.server.stats.authFailed.Load(),
		},
	}
	if o.status.Mode == ensemble.ModeLeader {
		answer["proposal_stats"] = sizes(o.status.Proposed)
	}
	return answer
}

func showVoters(r reporter) object {
	voters := map[uint64]object{}
	for number, m := range r.server.member.Members().List() {
		if !m.Observer {
			var elections []string
			for _, one := range m.Addresses() {
				elections = append(elections, one.ElectionAddress())
			}
			voters[number] = object{
				"server_addresses": m.QuorumAddresses(), "election_addresses": elections,
				"client_address": m.ClientAddress(), "learner_type": m.Role(),
			}
		}
	}
	return object{"current_config": voters}
}

func showWatchSummary(r reporter) object {
	s := r.watchSummary()
	return object{"num_connections": s.Watchers, "num_paths": s.Paths, "num_total_watches": s.Watches}
}

func showWatches(r reporter) object {
	paths := map[jute.SessionID][]string{}
	for _, w := range r.dataWatches() {
		paths[w.session] = append(paths[w.session], w.path)
	}
	return object{"session_id_to_watched_paths": paths}
}

func showWatchesByPath(r reporter) object {
	sessions := map[string][]jute.SessionID{}
	for _, w := range r.dataWatches() {
		sessions[w.path] = append(sessions[w.path], w.session)
	}
	return object{"path_to_session_ids": sessions}
}

// showState uses the words of ZooKeeper's protocol between members, ZAB.
func showState(r reporter) object {
	status := r.server.member.Status()
	if status.Mode == ensemble.ModeStandalone || status.Mode == ensemble.ModeLooking {
		return object{"voting": false, "zabstate": ""}
	}
	number, zxid := roster.NumberOf(status.ID), int64(status.AppliedZxid)
	own, listed := r.server.member.Members().List()[number]
	return object{
		"myid": number, "is_leader": status.Mode == ensemble.ModeLeader, "client_address": r.server.clientAddress(),
		"voting": listed && !own.Observer && !status.Recovering, "zabstate": "broadcast",
		"last_zxid": fmt.Sprintf("%#x", zxid), "zab_epoch": zxid >> 32, "zab_counter": uint32(zxid),
		"quorum_address": showAddresses(own, memberlist.Member.QuorumAddress), "election_address": showAddresses(own, memberlist.Member.ElectionAddress),
	}
}

// showAddresses describes one kind of port of a member. It does not probe which addresses can be reached.
func showAddresses(m memberlist.Member, of func(memberlist.Member) string) object {
	var all, hosts, wildcards []string
	var ports []json.Number
	for _, one := range m.Addresses() {
		port := reportedPort(of(one))
		all, hosts, ports, wildcards = append(all, of(one)), append(hosts, one.Host), append(ports, json.Number(port)), append(wildcards, "0.0.0.0:"+port)
	}
	return object{"one": all[0], "empty": false, "all_addresses": all, "all_host_strings": hosts, "all_ports": ports, "wildcard_addresses": wildcards}
}
