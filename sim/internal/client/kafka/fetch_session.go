package kafka

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/simnet"
)

// Fetcher fetches partitions of one topic through an incremental fetch session per node (KIP-227). Only one
// request per node may be in flight.
//
// A session begins with a full fetch, which names every partition. Later requests and responses name only
// the partitions that have changed, so the Fetcher remembers the rest. It also checks the broker, which
// must not end a session without a cause, and must serve its partitions in rotation.
//
// Source: FetchSessionHandler of Kafka 3.
type Fetcher struct {
	cluster  *Cluster
	topic    string
	sessions []fetchSession // by node
}

// fetchSession is the client's state of one session.
type fetchSession struct {
	id, epoch int32              // of the next request; epoch 0 makes it a full fetch
	began     clock.Instant      // when the full fetch that started the session was queued
	version   int16              // the Fetch version of that request
	topicID   [16]byte           // as cached at that time; zero if it was unknown
	conn      simnet.ConnID      // of the last response
	parts     []sessionPartition // as of the last request
	busy      bool               // a request is in flight
	responses int                // the number of incremental responses in this session
}

// sessionPartition is a partition of a session, with its fetch parameters as last requested.
//
// A response has a size limit, so it may pass over a partition. The broker must then give that partition
// priority, so it cannot be passed over more often in a row than the session has partitions. starved and
// omitted count two ways of being passed over, and most is the limit of both.
type sessionPartition struct {
	kmsg.FetchRequestTopicPartition
	reported kmsg.FetchResponseTopicPartition // the last state that the broker reported
	starved  int                              // consecutive responses without its records, although it has some
	omitted  int                              // consecutive responses that omitted it before its offsets were known
	most     int                              // the most partitions that the session had during those responses
}

// NewFetcher returns a fetcher without sessions.
func NewFetcher(c *Cluster, topic string) *Fetcher {
	return &Fetcher{cluster: c, topic: topic, sessions: make([]fetchSession, c.Nodes())}
}

// evictable is the age at which the broker may evict a session.
const evictable = 2 * time.Minute

// establishedAfter is the number of incremental responses that show that a session works.
const establishedAfter = 3

// Established reports whether the session with a node has had establishedAfter incremental responses. It is
// also true if the node has declined a session, which shows as epoch 0 after a full fetch has succeeded.
func (f *Fetcher) Established(node int) bool {
	s := &f.sessions[node]
	return s.responses >= establishedAfter || !s.busy && s.epoch == 0 && len(s.parts) > 0
}

// Busy reports whether a request to a node is in flight.
func (f *Fetcher) Busy(node int) bool { return f.sessions[node].busy }

// LastRequested returns a partition as the session with a node has it, or nil.
func (f *Fetcher) LastRequested(node int, partition int32) *kmsg.FetchRequestTopicPartition {
	if p := f.sessions[node].known(partition); p != nil {
		return &p.FetchRequestTopicPartition
	}
	return nil
}

// asked returns the partitions as last requested.
func (s *fetchSession) asked() (asked []kmsg.FetchRequestTopicPartition) {
	for i := range s.parts {
		asked = append(asked, s.parts[i].FetchRequestTopicPartition)
	}
	return asked
}

// known returns a partition of the session, or nil.
func (s *fetchSession) known(partition int32) *sessionPartition {
	for i := range s.parts {
		if s.parts[i].Partition == partition {
			return &s.parts[i]
		}
	}
	return nil
}

// Fetch adds the wanted partitions to req and sends it. The answered callback gets the state of every
// partition in the session. For one that an incremental response omits, that is the last reported state, or
// offsets of -1 if the state may be outdated. The callback gets neither partitions nor an error if the
// broker has ended the session.
func (f *Fetcher) Fetch(node int, req *kmsg.FetchRequest, want []kmsg.FetchRequestTopicPartition, answered func([]kmsg.FetchResponseTopicPartition, error)) {
	s := &f.sessions[node]
	s.next(f.topic, req, want)
	if s.epoch == 0 {
		s.topicID = f.cluster.ids[f.topic]
	}
	for i := range req.Topics {
		req.Topics[i].TopicID = s.topicID
	}
	for i := range req.ForgottenTopics {
		req.ForgottenTopics[i].TopicID = s.topicID
	}
	if s.busy = true; s.epoch == 0 {
		s.began = f.cluster.k.Now()
	}
	to := f.cluster.sessions[node]
	to.enqueue(&pending{req: req, fetchSession: s, topic: f.topic, answer: func(resp kmsg.Response, err error) {
		s.busy = false
		if err != nil {
			s.end() // the broker may have advanced the epoch
			answered(nil, err)
			return
		}
		r := resp.(*kmsg.FetchResponse)
		a := &fetchExchange{req: req, resp: r, topic: f.topic, asked: s.asked()}
		safe := f.cluster.Nodes() == 1 && f.cluster.k.Now().Sub(s.began) < evictable
		if wrong := s.update(a, to.conn, safe); wrong != "" {
			f.cluster.Violate("Fetch " + wrong)
		}
		if r.ErrorCode != 0 {
			answered(nil, nil)
			return
		}
		answers := make([]kmsg.FetchResponseTopicPartition, len(s.parts))
		for i := range s.parts {
			answers[i] = s.parts[i].reported
			// If the response has records, the broker may have filled it before it looked at an omitted
			// partition, so the omission does not mean "unchanged".
			if a.bytes() > 0 && a.of(s.parts[i].Partition) == nil {
				answers[i] = unknown(s.parts[i].Partition)
			}
		}
		answered(answers, nil)
	}})
}

// unknown returns the state of a partition before any response.
func unknown(partition int32) kmsg.FetchResponseTopicPartition {
	p := kmsg.NewFetchResponseTopicPartition()
	p.Partition, p.HighWatermark, p.LastStableOffset, p.LogStartOffset = partition, -1, -1, -1
	return p
}

// next makes want the session's partitions, and fills in req: the session id and epoch, the partitions that
// are new or whose parameters have changed, and those to remove from the session.
func (s *fetchSession) next(topic string, req *kmsg.FetchRequest, want []kmsg.FetchRequestTopicPartition) {
	named, forgotten := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestForgottenTopic()
	named.Topic, forgotten.Topic = topic, topic
	if s.epoch == 0 {
		s.parts = nil
	}
	var parts []sessionPartition
	for _, w := range want {
		part := sessionPartition{FetchRequestTopicPartition: w}
		old := s.known(w.Partition)
		if old != nil {
			part.reported, part.starved, part.omitted, part.most = old.reported, old.starved, old.omitted, old.most
		}
		// An error or a preferred read replica is not carried over. The broker repeats it in every response
		// for as long as it applies.
		if old == nil || old.reported.ErrorCode != 0 || old.reported.PreferredReadReplica >= 0 {
			part.reported = unknown(w.Partition)
		}
		if old == nil || old.FetchOffset != w.FetchOffset || old.PartitionMaxBytes != w.PartitionMaxBytes || old.CurrentLeaderEpoch != w.CurrentLeaderEpoch {
			named.Partitions = append(named.Partitions, w)
		}
		parts = append(parts, part)
	}
	before := s.parts
	s.parts = parts
	for i := range before {
		if s.known(before[i].Partition) == nil {
			forgotten.Partitions = append(forgotten.Partitions, before[i].Partition)
		}
	}
	req.SessionID, req.SessionEpoch = s.id, s.epoch
	if len(named.Partitions) > 0 {
		req.Topics = append(req.Topics, named)
	}
	if len(forgotten.Partitions) > 0 {
		req.ForgottenTopics = append(req.ForgottenTopics, forgotten)
	}
}

// end makes the next request start a new session.
func (s *fetchSession) end() { s.epoch, s.parts, s.responses = 0, nil, 0 }

// update applies a response that arrived on conn, and returns what is wrong with it, or "".
//
// safe says that the broker has no reason to drop the session: it is the only node, and the session is too
// young to be evicted. In a cluster a broker drops sessions whenever it may have lost leadership, because
// omitting a partition would claim that nothing changed.
func (s *fetchSession) update(a *fetchExchange, conn simnet.ConnID, safe bool) string {
	same, resp := conn == s.conn, a.resp
	s.conn = conn
	switch {
	case resp.ErrorCode != 0:
		s.end()
		if resp.ErrorCode == CodeSessionNotFound {
			s.id = 0
		}
		// On a new connection any session error is allowed, since the broker may have restarted. On the same
		// one only FETCH_SESSION_ID_NOT_FOUND is, and only if the broker may have dropped the session.
		if same && (safe || resp.ErrorCode != CodeSessionNotFound) {
			return "ends a session without a cause: " + CodeName(resp.ErrorCode)
		}
		return ""
	case a.full():
		s.id, s.version, s.responses = resp.SessionID, resp.Version, 0
		s.epoch = min(s.id, 1) // id 0 means that the broker has declined a session, so the next fetch is full too
	case resp.SessionID != s.id:
		return fmt.Sprintf("ends a session without a cause: request has id %d, response has %d", s.id, resp.SessionID)
	default:
		s.epoch++
		s.responses++
	}
	for i := range s.parts {
		if wrong := s.parts[i].update(a); wrong != "" {
			return fmt.Sprintf("%s; %s-%d", wrong, a.topic, s.parts[i].Partition)
		}
	}
	return ""
}

// update applies a response, which may omit the partition. It returns "", or what is wrong if the broker
// has passed over the partition too often.
func (f *sessionPartition) update(a *fetchExchange) string {
	f.reported.RecordBatches = nil
	if f.starved+f.omitted == 0 {
		f.most = 0
	}
	f.most = max(f.most, len(a.asked))
	switch got := a.of(f.Partition); {
	case got != nil:
		f.reported, f.omitted = *got, 0
	case f.reported.HighWatermark < 0 && a.belowMaxBytes():
		// The response has room, and the client does not know the partition's offsets. The broker may still
		// omit it for a while, because it expects the disk reads for other partitions to fill the response.
		if f.omitted++; f.omitted > f.most {
			return "keeps omitting a partition"
		}
	}
	// waits says that the partition has records to read, but got none, and no error or redirection either.
	waits := f.reported.ErrorCode == 0 && f.reported.PreferredReadReplica < 0 && len(f.reported.RecordBatches) == 0 && f.FetchOffset < f.reported.HighWatermark
	switch {
	case !waits:
		f.starved = 0
		return ""
	case a.bytes() == 0:
		return noProgress
	}
	if f.starved++; f.starved > f.most {
		return "starves a partition"
	}
	return ""
}
