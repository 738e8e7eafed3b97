package metrics

import (
	"maps"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// writeTopics writes each topic's traffic and, as Kafka does, the node's total in a series without a topic label. limit
// caps the number of topics that get series of their own.
func writeTopics(w *writer, s *telemetry.Sample, limit *seriesLimit) {
	const prefix = "kafka_server_brokertopicmetrics_"
	type topic = *telemetry.Topic
	// Row 0 has no labels and holds the node's total traffic. It has no size, so the size gauge skips it.
	all := rows[topic]{{item: &telemetry.Topic{Traffic: s.Traffic}}}
	for i := range s.Topics {
		if limit.tryAdmit() {
			all.add(label("topic", s.Topics[i].Name), &s.Topics[i])
		}
	}
	all.write(w.counter(prefix+"messagesin_total", "Records accepted."), func(t topic) int64 { return t.Traffic.RecordsIn })
	all.write(w.counter(prefix+"bytesin_total", "Bytes of record batches accepted."), func(t topic) int64 { return t.Traffic.BytesIn })
	all.write(w.counter(prefix+"bytesout_total", "Bytes of record batches sent to consumers."),
		func(t topic) int64 { return t.Traffic.BytesOut })
	all.write(w.counter(prefix+"totalproducerequests_total", "Partitions in produce requests."),
		func(t topic) int64 { return t.Traffic.Produces })
	all.write(w.counter(prefix+"failedproducerequests_total", "Failed partitions in produce requests."),
		func(t topic) int64 { return t.Traffic.FailedProduces })
	all.write(w.counter(prefix+"totalfetchrequests_total", "Partitions in fetch responses."),
		func(t topic) int64 { return t.Traffic.Fetches })
	all.write(w.counter(prefix+"failedfetchrequests_total", "Failed partitions in fetch responses."),
		func(t topic) int64 { return t.Traffic.FailedFetches })
	all[1:].write(w.gauge("pawl_topic_size_bytes", "Size of a topic's replicas on this node."), func(t topic) int64 { return t.SizeBytes })
	all[1:].write(w.gauge("pawl_topic_producer_ids", "Producer ids of a topic's replicas on this node."), func(t topic) int64 { return t.ProducerIDs })
}

// partitionState is a partition's metadata with its effective min.insync.replicas.
type partitionState struct {
	*metadata.Partition
	minISR int
}

// writePartitions writes the series of single partitions. Each replica reports its size.
// The rest comes from the leader, or from the controller if there is no leader.
func writePartitions(w *writer, s *telemetry.Sample, limit *seriesLimit) {
	// local has the replicas on this node, and led those that it leads. states has the partitions whose
	// metadata this node reports.
	type replica = *telemetry.Partition
	var local, led rows[replica]
	var states rows[partitionState]
	for i := range s.Partitions {
		if !limit.tryAdmit() {
			continue
		}
		p := &s.Partitions[i]
		l := partitionLabels(p.Topic, p.Index)
		local.add(l, p)
		if state, ok := s.Image.Partition(p.TopicID, p.Index); ok && state.Leader == s.Node {
			led.add(l, p)
			states.add(l, partitionState{state, s.Image.EffectiveMinISR(state)})
		}
	}
	if isActiveController(s) {
		for state := range s.Image.Leaderless() {
			if t, ok := s.Image.LiveTopicByID(state.Topic); ok && limit.tryAdmit() {
				states.add(partitionLabels(t.Name, state.Index), partitionState{state, s.Image.EffectiveMinISR(state)})
			}
		}
	}
	local.write(w.gauge("kafka_log_log_size", "Size of a replica in bytes."), func(p replica) int64 { return p.SizeBytes })
	led.write(w.gauge("kafka_topic_partition_current_offset", "High watermark."), func(p replica) int64 { return p.HighWatermark })
	led.write(w.gauge("kafka_topic_partition_oldest_offset", "Log start offset."), func(p replica) int64 { return p.LogStart })
	w.gauge("pawl_partition_follower_lag_records", "Records that a follower has not synced, if it is outside the ISR or trails far.")
	for _, p := range led {
		for _, f := range p.item.Followers {
			if !f.InSync || f.TrailsBy >= telemetry.FarBehind {
				w.writeInt(intLabel("follower", f.Node).and(p.labels), f.Lag)
			}
		}
	}
	writeRemoteLogs(w, led)
	writeFollowerLag(w, s.Partitions)
	writePartitionStates(w, states)
}

// writeFollowerLag writes each follower's total lag over all led partitions, including those beyond the
// limit.
func writeFollowerLag(w *writer, partitions []telemetry.Partition) {
	lag, trailsBy := map[metadata.NodeID]int64{}, map[metadata.NodeID]time.Duration{}
	for i := range partitions {
		for _, f := range partitions[i].Followers {
			lag[f.Node] += f.Lag
			trailsBy[f.Node] = max(trailsBy[f.Node], f.TrailsBy)
		}
	}
	w.gauge("pawl_follower_lag_records", "Records of all led partitions that a follower has not synced.")
	for _, node := range slices.Sorted(maps.Keys(lag)) {
		w.writeInt(intLabel("follower", node), lag[node])
	}
	w.gauge("pawl_follower_trailing_seconds", "Longest time for which a follower in the ISR has not been caught up, if it lacks committed records.")
	for _, node := range slices.Sorted(maps.Keys(lag)) {
		w.writeFloat(intLabel("follower", node), trailsBy[node].Seconds())
	}
}

func writePartitionStates(w *writer, states rows[partitionState]) {
	replicas := func(p partitionState) int64 { return int64(len(p.Replicas)) }
	states.write(w.gauge("kafka_topic_partition_replicas", "Assigned replicas."), replicas)
	states.write(w.gauge("kafka_cluster_partition_replicascount", "Assigned replicas."), replicas)
	states.write(w.gauge("kafka_topic_partition_in_sync_replica", "In-sync replicas."),
		func(p partitionState) int64 { return int64(len(p.ISR)) })
	states.write(w.gauge("kafka_topic_partition_leader", "Node id of the leader, or -1."),
		func(p partitionState) int64 { return int64(p.Leader) })
	states.write(w.gauge("kafka_topic_partition_leader_is_preferred", "1 if the first replica leads."),
		func(p partitionState) int64 { return boolToInt(p.Leader == p.Replicas[0]) })
	lacksReplica := func(p partitionState) int64 { return boolToInt(len(p.ISR) < len(p.Replicas)) }
	states.write(w.gauge("kafka_topic_partition_under_replicated_partition", "1 if a replica is not in sync."),
		lacksReplica)
	states.write(w.gauge("kafka_cluster_partition_underreplicated", "1 if a replica is not in sync."), lacksReplica)
	states.write(w.gauge("kafka_cluster_partition_atminisr", "1 if exactly min.insync.replicas are in sync."),
		func(p partitionState) int64 { return boolToInt(len(p.ISR) == p.minISR) })
	states.write(w.gauge("kafka_cluster_partition_underminisr", "1 if fewer than min.insync.replicas are in sync."),
		func(p partitionState) int64 { return boolToInt(len(p.ISR) < p.minISR) })
}
