package api

import "understudy/internal/streaming/wire"

// api describes an API key as this broker serves it. Each key has its own file, which declares its
// api.
type api struct {
	key, min, max int16 // the versions min to max
	handle        func(*wire.Request)
	// administer replaces handle for requests that use the ensemble. It runs as a task, and gets the request's store.
	administer func(*wire.Request, Store)
	controller bool // with administer: the controller serves it, so the writes are fenced

	needs  permission                 // checked before the request is handled; nil: the handler checks
	refuse func(*wire.Request, error) // sends the refusal; nil: the response has one error code
	open   bool                       // for clients that have not authenticated yet
	waits  bool                       // needs or handle may wait, so they hold the connection
	exempt bool                       // from quotas: brokers send this request to each other
}

// serve registers the handlers of APIs with a server.
func (h *Handlers) serve(server *wire.Server, apis []api) {
	for _, api := range apis {
		handle := h.kafka4.NotingOldClients(api.key, h.runner.Now, h.withFaults(&api, h.admit(api)))
		server.Handle(api.key, api.min, api.max, h.unlessFenced(&api, h.unlessReplaced(api.key, handle)))
	}
}

// apis lists all APIs that this broker serves, by key.
func (h *Handlers) apis() []api {
	return []api{
		h.partitions.produceAPI(),                // 0
		h.partitions.fetchAPI(),                  // 1
		h.partitions.listOffsetsAPI(),            // 2
		h.cluster.metadataAPI(),                  // 3
		h.control.leaderAndISRAPI(),              // 4
		h.control.stopReplicaAPI(),               // 5
		h.control.updateMetadataAPI(),            // 6
		h.control.controlledShutdownAPI(),        // 7
		h.groups.offsetCommitAPI(),               // 8
		h.groups.offsetFetchAPI(),                // 9
		h.cluster.findCoordinatorAPI(),           // 10
		h.groups.joinGroupAPI(),                  // 11
		h.groups.heartbeatAPI(),                  // 12
		h.groups.leaveGroupAPI(),                 // 13
		h.groups.syncGroupAPI(),                  // 14
		h.groups.describeGroupsAPI(),             // 15
		h.groups.listGroupsAPI(),                 // 16
		h.sasl.handshakeAPI(),                    // 17
		h.cluster.apiVersionsAPI(),               // 18
		h.topics.createTopicsAPI(),               // 19
		h.topics.deleteTopicsAPI(),               // 20
		h.partitions.deleteRecordsAPI(),          // 21
		h.transactions.initProducerIDAPI(),       // 22
		h.partitions.offsetForLeaderEpochAPI(),   // 23
		h.transactions.addPartitionsToTxnAPI(),   // 24
		h.transactions.addOffsetsToTxnAPI(),      // 25
		h.transactions.endTxnAPI(),               // 26
		h.transactions.writeTxnMarkersAPI(),      // 27
		h.transactions.txnOffsetCommitAPI(),      // 28
		h.acls.describeACLsAPI(),                 // 29
		h.acls.createACLsAPI(),                   // 30
		h.acls.deleteACLsAPI(),                   // 31
		h.configs.describeConfigsAPI(),           // 32
		h.configs.alterConfigsAPI(),              // 33
		h.partitions.alterReplicaLogDirsAPI(),    // 34
		h.partitions.describeLogDirsAPI(),        // 35
		h.sasl.authenticateAPI(),                 // 36
		h.topics.createPartitionsAPI(),           // 37
		h.tokens.createTokenAPI(),                // 38
		h.tokens.renewTokenAPI(),                 // 39
		h.tokens.expireTokenAPI(),                // 40
		h.tokens.describeTokensAPI(),             // 41
		h.groups.deleteGroupsAPI(),               // 42
		h.control.electLeadersAPI(),              // 43
		h.configs.incrementalAlterConfigsAPI(),   // 44
		h.control.alterReassignmentsAPI(),        // 45
		h.control.listReassignmentsAPI(),         // 46
		h.groups.offsetDeleteAPI(),               // 47
		h.quotas.describeQuotasAPI(),             // 48
		h.quotas.alterQuotasAPI(),                // 49
		h.users.describeUsersAPI(),               // 50
		h.users.alterUsersAPI(),                  // 51
		h.control.alterPartitionAPI(),            // 56
		h.control.updateFeaturesAPI(),            // 57
		h.control.envelopeAPI(),                  // 58
		h.cluster.describeClusterAPI(),           // 60
		h.partitions.describeProducersAPI(),      // 61
		h.transactions.describeTransactionsAPI(), // 65
		h.transactions.listTransactionsAPI(),     // 66
		h.control.allocateProducerIDsAPI(),       // 67
		h.groups.consumerGroupHeartbeatAPI(),     // 68
		h.groups.consumerGroupDescribeAPI(),      // 69
	}
}
