package metrics

import (
	"net"
	"slices"
	"strconv"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire/api"
)

func isActiveController(s *telemetry.Sample) bool { return s.Quorum.Leader == s.Node }

// brokerStates has the number of Kafka's BrokerState for each phase of a node.
var brokerStates = map[string]int64{
	"joining": 1, "recovering": 2, "serving": 3, "leaving": 6, "stopping": 7, "closing": 7,
}

// writeBrokerState writes no series on a dedicated controller, since dashboards count the series as brokers.
func writeBrokerState(w *writer, s *telemetry.Sample) {
	w.gauge("kafka_server_kafkaserver_brokerstate", "1 starting, 2 recovering, 3 running, 6 handing over, 7 stopping.")
	if !s.Image.DedicatedController(s.Node) {
		w.writeInt("", brokerStates[s.Phase])
	}
}

// writeCluster writes the metrics of the whole cluster. Dashboards sum them over all nodes, so only the
// active controller reports them. The other nodes use an empty image, which yields zeros and no labelled
// series. topics limits the number of per-topic series.
func writeCluster(w *writer, s *telemetry.Sample, topics *seriesLimit) {
	var image metadata.Image
	if isActiveController(s) {
		image = s.Image
	}
	w.gauge("kafka_controller_kafkacontroller_activecontrollercount", "1 on the active controller.").
		writeInt("", boolToInt(isActiveController(s)))
	w.gauge("kafka_controller_kafkacontroller_offlinepartitionscount", "Partitions without a leader.").
		writeInt("", int64(image.LeaderlessCount()))
	w.gauge("kafka_controller_kafkacontroller_preferredreplicaimbalancecount", "Partitions that their first replica does not lead.").
		writeInt("", countImbalanced(image))
	w.gauge("kafka_broker_info", "1 for each broker that is not fenced.")
	var live, fenced int64
	for b := range image.Brokers() {
		if b.Fenced {
			fenced++
		} else if !image.DedicatedController(b.Node) {
			live++
			address := net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
			w.writeInt(label("address", address).and(intLabel("id", b.Node)), 1)
		}
	}
	w.gauge("kafka_controller_kafkacontroller_fencedbrokercount", "Fenced brokers.").writeInt("", fenced)
	w.gauge("kafka_brokers", "Brokers that are not fenced.")
	if isActiveController(s) {
		w.writeInt("", live)
	}
	w.gauge("kafka_topic_partitions", "Partitions of a topic.")
	for t := range image.Topics() {
		if topics.tryAdmit() {
			w.writeInt(label("topic", t.Name), int64(t.Partitions))
		}
	}
}

func countImbalanced(image metadata.Image) (count int64) {
	for t := range image.Topics() {
		for p := range image.Partitions(t.ID) {
			count += boolToInt(p.Leader != p.Replicas[0])
		}
	}
	return count
}

func writeQuorum(w *writer, s *telemetry.Sample) {
	const raft, channel = "kafka_server_raftmetrics_", "kafka_server_raftchannelmetrics_"
	q := &s.Quorum
	w.gauge(raft+"current_state", "1 for the node's role in the metadata quorum.").writeInt(label("current_state", quorumState(s)), 1)
	w.gauge(raft+"current_leader", "The active controller, or -1.").writeInt("", int64(q.Leader))
	w.gauge(raft+"current_vote", "The node's vote in this term, or -1.").writeInt("", int64(q.Vote))
	w.gauge(raft+"current_epoch", "The Raft term.").writeInt("", q.Term)
	w.gauge(raft+"high_watermark", "Committed entries of the metadata log.").writeInt("", q.CommitIndex)
	w.gauge(raft+"log_end_offset", "Durable entries of the metadata log.").writeInt("", q.LastIndex)

	// Raft messages arrive as QuorumMessages requests, so that API's statistics count what was received.
	var received telemetry.Request
	for _, r := range s.Requests {
		if r.Key == api.QuorumMessages.Int16() {
			received = r
		}
	}
	w.counter(channel+"request_total", "Batches of Raft messages sent.").writeInt("", q.SentRequests)
	w.counter(channel+"response_total", "Batches of Raft messages received.").writeInt("", received.Count)
	w.counter(channel+"outgoing_byte_total", "Bytes of Raft messages sent, without framing.").writeInt("", q.SentBytes)
	w.counter(channel+"incoming_byte_total", "Bytes of Raft messages received, with framing.").writeInt("", received.Bytes)
}

// quorumState returns the name that KRaft has for the node's role.
func quorumState(s *telemetry.Sample) string {
	q := &s.Quorum
	switch {
	case isActiveController(s):
		return "leader"
	case !slices.Contains(q.Voters, s.Node):
		return "observer"
	case q.Leader != metadata.NoNode:
		return "follower"
	case q.Vote == s.Node:
		return "candidate"
	}
	return "unattached"
}
