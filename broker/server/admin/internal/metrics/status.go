package metrics

import "github.com/pawlbroker/pawl/broker/server/standalone"

// writeStatus writes the metrics that are available even while the event loop is blocked.
func writeStatus(w *writer, s standalone.Status, h standalone.Health) {
	w.counter("pawl_produce_requests_total", "Produce requests received. Kafka: TotalProduceRequestsPerSec.").
		writeInt("", s.Stats.ProduceRequests)
	w.counter("pawl_fetch_requests_total", "Fetch requests received. Kafka: TotalFetchRequestsPerSec.").
		writeInt("", s.Stats.FetchRequests)
	w.counter("pawl_produced_records_total", "Records accepted. Kafka: MessagesInPerSec.").
		writeInt("", s.Stats.RecordsIn)
	w.counter("pawl_produced_batches_total", "Record batches accepted.").
		writeInt("", s.Stats.BatchesIn)
	w.counter("pawl_produced_bytes_total", "Bytes of record batches accepted. Kafka: BytesInPerSec.").
		writeInt("", s.Stats.BytesIn)
	w.counter("pawl_fetched_bytes_total", "Bytes of record batches sent to consumers. Kafka: BytesOutPerSec.").
		writeInt("", s.Stats.BytesOut)
	w.counter("pawl_duplicate_batches_total", "Duplicate batches from idempotent producers.").
		writeInt("", s.Stats.Duplicates)
	w.counter("pawl_storage_syncs_total", "Syncs of files, directories and file systems.").
		writeInt("", s.Disk.Syncs)
	w.counter("pawl_storage_written_bytes_total", "Bytes written to files, including the journal.").
		writeInt("", s.Disk.BytesWritten)
	w.counter("pawl_replicated_bytes_total", "Bytes of record batches fetched from leaders. Kafka: ReplicationBytesInPerSec.").
		writeInt("", s.Stats.ReplicatedBytes)
	w.counter("pawl_replicated_batches_total", "Record batches fetched from leaders.").
		writeInt("", s.Stats.ReplicatedBatches)
	w.counter("pawl_replicated_sent_bytes_total", "Bytes of record batches sent to followers. Kafka: ReplicationBytesOutPerSec.").
		writeInt("", s.Stats.ReplicatedBytesOut)
	w.counter("pawl_isr_proposals_total", "ISR changes that this node requested as leader. Kafka: IsrShrinksPerSec and IsrExpandsPerSec.").
		writeInt("", s.Stats.ISRProposals)
	w.counter("pawl_truncations_total", "Truncations of follower logs on this node.").
		writeInt("", s.Stats.Truncations)
	w.counter("pawl_retention_deletions_total", "Times that retention advanced a log start offset.").
		writeInt("", s.Stats.RetentionDeletions)
	w.counter("pawl_compactions_total", "Completed compaction passes.").
		writeInt("", s.Stats.Compactions)
	w.counter("pawl_compaction_failures_total", "Failed compaction passes.").
		writeInt("", s.Stats.CompactionFailures)
	w.counter("pawl_cleaner_read_bytes_total", "Bytes read by compaction.").
		writeInt("", s.Stats.CleanerReadBytes)
	w.counter("pawl_cleaner_written_bytes_total", "Bytes written by compaction.").
		writeInt("", s.Stats.CleanerWrittenBytes)
	w.counter("pawl_scrub_passes_total", "Completed scrub passes over all logs.").
		writeInt("", s.Stats.ScrubPasses)
	w.counter("pawl_scrub_read_bytes_total", "Bytes verified by the scrub.").
		writeInt("", s.Stats.ScrubbedBytes)
	w.counter("pawl_repairs_total", "Corrupt logs that became whole without being copied again.").
		writeInt("", s.Stats.Repairs)
	w.counter("pawl_repair_copied_bytes_total", "Bytes copied from other replicas into the damaged ranges of logs.").
		writeInt("", s.Stats.RepairedBytes)
	w.counter("pawl_scrub_corruptions_total", "Times that the scrub found corrupt or unreadable bytes.").
		writeInt("", s.Stats.ScrubCorruptions)
	w.counter("pawl_scrub_repairs_total", "Findings of the scrub that started a repair from other replicas.").
		writeInt("", s.Stats.ScrubRepairs)
	w.counter("pawl_scrub_failures_total", "Scrub steps skipped after an error other than corruption.").
		writeInt("", s.Stats.ScrubFailures)

	w.gauge("pawl_topics", "Topics of the cluster. Kafka: GlobalTopicCount.").
		writeInt("", int64(s.Topics))
	w.gauge("pawl_partitions", "Partitions of the cluster. Kafka: GlobalPartitionCount.").
		writeInt("", int64(s.Partitions))
	w.gauge("pawl_brokers", "Brokers of the cluster.").
		writeInt("", int64(s.Brokers))
	w.gauge("pawl_leaderless_partitions", "Partitions of the cluster without a leader. Kafka: OfflinePartitionsCount.").
		writeInt("", int64(s.Leaderless))
	w.gauge("pawl_moving_partitions", "Partitions of the cluster that are being reassigned. Kafka: ReassigningPartitions.").
		writeInt("", int64(s.Moving))
	w.gauge("pawl_active_controller", "Whether this node is the active controller, 1 or 0. Kafka: ActiveControllerCount.").
		writeInt("", boolToInt(s.Controller))
	w.gauge("pawl_fenced", "Whether the controller has fenced this node, 1 or 0.").
		writeInt("", boolToInt(s.Fenced))
	w.gauge("pawl_disk_size_bytes", "Size of the data volume, or pawl.disk.max.bytes if that is less.").
		writeInt("", s.Space.TotalBytes)
	w.gauge("pawl_disk_free_bytes", "Free space of the data volume, including the reserve.").
		writeInt("", s.Space.FreeBytes)
	w.gauge("pawl_disk_full", "1 if produce requests are rejected because the disk reserve is reached.").
		writeInt("", boolToInt(s.Space.Full))
	w.gauge("pawl_storage_open_files", "File descriptors held for the data directory.").
		writeInt("", int64(s.OpenFiles))
	w.gauge("pawl_feature_level", "The finalized pawl.version of the cluster.").
		writeInt("", int64(s.FeatureLevel))
	w.gauge("pawl_oldest_open_transaction_seconds", "Age of the oldest open transaction in a replica on this node. A restart resets it.").
		writeInt("", int64(s.OldestTransaction.Seconds()))

	w.gauge("pawl_replicas", "Replicas on this node. Kafka: PartitionCount.").
		writeInt("", int64(h.Replicas))
	w.gauge("pawl_leaders", "Partitions that this node leads. Kafka: LeaderCount.").
		writeInt("", int64(h.Leads))
	w.gauge("pawl_under_replicated_partitions", "Partitions that this node leads with replicas that are not in sync. Kafka: UnderReplicatedPartitions.").
		writeInt("", int64(h.UnderReplicated))
	w.gauge("pawl_under_min_isr_partitions", "Partitions that this node leads with fewer in-sync replicas than min.insync.replicas. Kafka: UnderMinIsrPartitionCount.").
		writeInt("", int64(h.UnderMinISR))
}
