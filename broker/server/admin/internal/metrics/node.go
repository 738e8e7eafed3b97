package metrics

import "github.com/pawlbroker/pawl/broker/monitor/telemetry"

// This file writes the node's disk, replication, peer and transaction metrics.

func writeDisk(w *writer, s *telemetry.Sample) {
	d := &s.Disk
	w.histogram("pawl_storage_sync_duration_seconds", "Duration of fsync and fdatasync calls. Kafka: LogFlushRateAndTimeMs.").
		writeBuckets("", s.Host.Syncs)
	w.histogram("pawl_storage_append_duration_seconds", "Time to queue, write and sync an append.").writeBuckets("", d.Appends)
	w.counter("pawl_storage_errors_total", "Failed disk operations. A failed write or sync stops the node or takes its directory offline instead.")
	w.writeInt(label("cause", "corruption"), d.CorruptionErrors)
	w.writeInt(label("cause", "io"), d.IOErrors)
	w.writeInt(label("cause", "no_space"), d.NoSpaceErrors)
	w.gauge("pawl_disk_reserve_bytes", "Free space below which produce requests are rejected.").writeInt("", d.ReserveBytes)
	w.gauge("pawl_log_size_bytes", "Size of all replicas on this node.").writeInt("", s.Replicas.SizeBytes)
	w.gauge("pawl_corrupt_replicas", "Replicas that are offline or await repair because of corruption.").
		writeInt("", int64(s.Replicas.Corrupt))
	w.gauge("pawl_cleaner_running", "1 during a compaction pass.").writeInt("", boolToInt(s.Cleaner.Running))
	writeLogDirs(w, s.Dirs)
	writeJournalDir(w, &s.Journal)
}

func writeReplication(w *writer, s *telemetry.Sample) {
	const prefix = "kafka_server_replicamanager_"
	r := &s.Replicas
	w.gauge(prefix+"partitioncount", "Replicas on this node.").writeInt("", int64(r.Count))
	w.gauge(prefix+"leadercount", "Partitions that this node leads.").writeInt("", int64(r.Leaders))
	w.gauge(prefix+"offlinereplicacount", "Offline replicas on this node.").writeInt("", int64(r.Offline)+replicasInLostDirs(s))
	w.gauge(prefix+"underreplicatedpartitions", "Led partitions with replicas that are not in sync.").writeInt("", int64(r.UnderReplicated))
	w.gauge(prefix+"atminisrpartitioncount", "Led partitions with exactly min.insync.replicas in sync.").writeInt("", int64(r.AtMinISR))
	w.gauge(prefix+"underminisrpartitioncount", "Led partitions with fewer than min.insync.replicas in sync.").
		writeInt("", int64(r.UnderMinISR))
	w.gauge("pawl_producer_ids", "Producer ids, counted once in each replica on this node that remembers them.").writeInt("", r.ProducerIDs)
	w.gauge("pawl_quorum_commit_partitions", "Replicas on this node whose partitions commit without some members of the ISR.").
		writeInt("", int64(r.QuorumCommit))
	w.gauge("pawl_trailing_partitions", "Led partitions with a follower in the ISR that trails by 500 ms or more.").writeInt("", int64(r.Trailing))
	w.counter(prefix+"isrshrinks_total", "Replicas that left the ISR of a led partition.").writeInt("", r.ISRShrinks)
	w.counter(prefix+"isrexpands_total", "Replicas that joined the ISR of a led partition.").writeInt("", r.ISRExpands)
	w.counter("pawl_leader_elections_total", "Partition elections that this node won.").writeInt("", r.Elections)
	w.counter("kafka_controller_controllerstats_uncleanleaderelections_total", "Unclean elections that this node won.").
		writeInt("", r.UncleanElections)
	w.gauge("pawl_lease_held", "1 if the node has a lease, and so serves reads without asking other replicas.").
		writeInt("", boolToInt(s.Lease.Held))
	w.counter("pawl_lease_expirations_total", "Times that the lease ended before its renewal.").writeInt("", s.Lease.Expirations)
}

func writePeers(w *writer, peers []telemetry.Peer) {
	w.histogram("pawl_peer_round_trip_seconds", "Round-trip time of small Fetch messages between a follower and its leader.")
	var heartbeats telemetry.Histogram
	for _, p := range peers {
		w.writeBuckets(intLabel("peer", p.Node), p.RoundTrips)
		heartbeats = heartbeats.Add(p.Heartbeats)
	}
	w.counter("pawl_peer_failures_total", "Requests to another node that got no response.")
	for _, p := range peers {
		w.writeInt(intLabel("peer", p.Node), p.Failures)
	}
	w.histogram("pawl_heartbeat_duration_seconds", "Latency of the heartbeats that renew the lease.").writeBuckets("", heartbeats)
}

func writeTransactions(w *writer, t telemetry.Transactions) {
	w.counter("pawl_transactions_total", "Transactions that this coordinator completed.")
	w.writeInt(label("outcome", "aborted"), t.Aborted)
	w.writeInt(label("outcome", "committed"), t.Committed)
	w.counter("pawl_transaction_forced_aborts_total", "Aborts that the coordinator began.")
	w.writeInt(label("reason", "fenced"), t.Fenced)
	w.writeInt(label("reason", "timeout"), t.TimedOut)
	w.counter("pawl_transaction_expired_ids_total", "Transactional ids that expired.").writeInt("", t.ExpiredIDs)
	w.counter("pawl_transaction_marker_retries_total", "Transaction markers that failed and were rescheduled.").writeInt("", t.MarkerRetries)
}
