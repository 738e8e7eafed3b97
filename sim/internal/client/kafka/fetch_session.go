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
	id, epoch  int32              // of the next request; epoch 0 makes it a full fetch
	startedAt  clock.Instant      // when the full fetch that started the session was queued
	version    int16              // the Fetch version of that request
	topicID    [16]byte           // as cached at that time; zero if it was unknown
	conn       simnet.ConnID      // of the last response
	partitions []sessionPartition // as of the last request
	inFlight   bool               // a request is in flight
	responses  int                // the number of incremental responses in this session
}

// sessionPartition is a partition of a session, with its fetch parameters as last requested.
//
// A response has a size limit, so it may skip a partition. The broker must then give that partition
// priority, so it cannot be skipped more often in a row than the session has partitions. timesStarved and
// timesOmitted count two ways of being skipped, and maxSkips is the limit of both.
type sessionPartition struct {
	kmsg.FetchRequestTopicPartition
	reported     kmsg.FetchResponseTopicPartition // the last state that the broker reported
	timesStarved int                              // consecutive responses without its records, although it has some
	timesOmitted int                              // consecutive responses that omitted it before its offsets were known
	maxSkips     int                              // the most partitions that the session had during those responses
}

// NewFetcher returns a fetcher without sessions.
func NewFetcher(c *Cluster, topic string) *Fetcher {
	return &Fetcher{cluster: c, topic: topic, sessions: make([]fetchSession, c.Nodes())}
}

// evictionAge is the age at which the broker may evict a session.
const evictionAge = 2 * time.Minute

// responsesToEstablish is the number of incremental responses that show that a session works.
const responsesToEstablish = 3

// Established reports whether the session with a node has had responsesToEstablish incremental responses. It is
// also true if the node has declined a session, which shows as epoch 0 after a full fetch has succeeded.
func (f *Fetcher) Established(node int) bool {
	s := &f.sessions[node]
	declined := !s.inFlight && s.epoch == 0 && len(s.partitions) > 0
	return s.responses >= responsesToEstablish || declined
}

// Busy reports whether a request to a node is in flight.
func (f *Fetcher) Busy(node int) bool { return f.sessions[node].inFlight }

// LastRequested returns a partition as the session with a node has it, or nil.
func (f *Fetcher) LastRequested(node int, partition int32) *kmsg.FetchRequestTopicPartition {
	if p := f.sessions[node].find(partition); p != nil {
		return &p.FetchRequestTopicPartition
	}
	return nil
}

// requested returns the partitions as last requested.
func (s *fetchSession) requested() (partitions []kmsg.FetchRequestTopicPartition) {
	for i := range s.partitions {
		partitions = append(partitions, s.partitions[i].FetchRequestTopicPartition)
	}
	return partitions
}

// find returns a partition of the session, or nil.
func (s *fetchSession) find(partition int32) *sessionPartition {
	for i := range s.partitions {
		if s.partitions[i].Partition == partition {
			return &s.partitions[i]
		}
	}
	return nil
}

// Fetch adds the wanted partitions to req and sends it. The callback gets the state of every
// partition in the session. For one that an incremental response omits, that is the last reported state, or
// offsets of -1 if the state may be outdated. The callback gets neither partitions nor an error if the
// broker has ended the session.
func (f *Fetcher) Fetch(node int, req *kmsg.FetchRequest, want []kmsg.FetchRequestTopicPartition,
	callback func([]kmsg.FetchResponseTopicPartition, error)) {
	s := &f.sessions[node]
	s.prepareRequest(f.topic, req, want)
	if s.epoch == 0 {
		s.topicID = f.cluster.topicIDs[f.topic]
		s.startedAt = f.cluster.k.Now()
	}
	for i := range req.Topics {
		req.Topics[i].TopicID = s.topicID
	}
	for i := range req.ForgottenTopics {
		req.ForgottenTopics[i].TopicID = s.topicID
	}
	s.inFlight = true
	connection := f.cluster.sessions[node]
	connection.enqueue(&pendingRequest{req: req, fetchSession: s, topic: f.topic, callback: func(resp kmsg.Response, err error) {
		s.inFlight = false
		if err != nil {
			s.reset() // the broker may have advanced the epoch
			callback(nil, err)
			return
		}
		r := resp.(*kmsg.FetchResponse)
		exchange := &fetchExchange{req: req, resp: r, topic: f.topic, requested: s.requested(), mayBeRemote: connection.mayBeRemote}
		mustKeepSession := f.cluster.Nodes() == 1 && f.cluster.k.Now().Sub(s.startedAt) < evictionAge
		if problem := s.update(exchange, connection.conn, mustKeepSession); problem != "" {
			f.cluster.Violate("Fetch " + problem)
		}
		if r.ErrorCode != 0 {
			callback(nil, nil)
			return
		}
		callback(s.partitionStates(exchange), nil)
	}})
}

// partitionStates returns the state of each partition, once update has applied the exchange.
func (s *fetchSession) partitionStates(exchange *fetchExchange) []kmsg.FetchResponseTopicPartition {
	states := make([]kmsg.FetchResponseTopicPartition, len(s.partitions))
	for i := range s.partitions {
		states[i] = s.partitions[i].reported
		// If the response has records, the broker may have filled it before it looked at an omitted
		// partition, so the omission does not mean "unchanged".
		if exchange.recordBytes() > 0 && exchange.responseFor(s.partitions[i].Partition) == nil {
			states[i] = unknownPartitionState(s.partitions[i].Partition)
		}
	}
	return states
}

// unknownPartitionState returns the state of a partition before any response.
func unknownPartitionState(partition int32) kmsg.FetchResponseTopicPartition {
	p := kmsg.NewFetchResponseTopicPartition()
	p.Partition = partition
	p.HighWatermark, p.LastStableOffset, p.LogStartOffset = -1, -1, -1
	return p
}

// prepareRequest makes want the session's partitions, and fills in req: the session id and epoch, the partitions that
// are new or whose parameters have changed, and those to remove from the session.
func (s *fetchSession) prepareRequest(topic string, req *kmsg.FetchRequest, want []kmsg.FetchRequestTopicPartition) {
	changed := kmsg.FetchRequestTopic{Topic: topic}
	if s.epoch == 0 {
		s.partitions = nil
	}
	var parts []sessionPartition
	for _, wanted := range want {
		part := sessionPartition{FetchRequestTopicPartition: wanted}
		old := s.find(wanted.Partition)
		if old != nil {
			part = *old
			part.FetchRequestTopicPartition = wanted
		}
		// An error or a preferred read replica is not carried over. The broker repeats it in every response
		// for as long as it applies.
		if old == nil || old.reported.ErrorCode != 0 || old.reported.PreferredReadReplica >= 0 {
			part.reported = unknownPartitionState(wanted.Partition)
		}
		if old == nil || old.differsFrom(&wanted) {
			changed.Partitions = append(changed.Partitions, wanted)
		}
		parts = append(parts, part)
	}

	forgotten := kmsg.FetchRequestForgottenTopic{Topic: topic}
	previous := s.partitions
	s.partitions = parts
	for i := range previous {
		if s.find(previous[i].Partition) == nil {
			forgotten.Partitions = append(forgotten.Partitions, previous[i].Partition)
		}
	}

	req.SessionID, req.SessionEpoch = s.id, s.epoch
	if len(changed.Partitions) > 0 {
		req.Topics = append(req.Topics, changed)
	}
	if len(forgotten.Partitions) > 0 {
		req.ForgottenTopics = append(req.ForgottenTopics, forgotten)
	}
}

// differsFrom reports whether wanted changes one of the partition's fetch parameters.
func (p *sessionPartition) differsFrom(wanted *kmsg.FetchRequestTopicPartition) bool {
	return p.FetchOffset != wanted.FetchOffset ||
		p.PartitionMaxBytes != wanted.PartitionMaxBytes ||
		p.CurrentLeaderEpoch != wanted.CurrentLeaderEpoch
}

// reset makes the next request start a new session.
func (s *fetchSession) reset() {
	s.epoch = 0
	s.partitions = nil
	s.responses = 0
}

// update applies a response that arrived on conn, and returns what is wrong with it, or "".
//
// mustKeep says that the broker has no reason to drop the session: it is the only node, and the session is
// too young to be evicted. In a cluster a broker drops sessions whenever it may have lost leadership, because
// omitting a partition would claim that nothing changed.
func (s *fetchSession) update(exchange *fetchExchange, conn simnet.ConnID, mustKeep bool) string {
	resp := exchange.resp
	sameConn := conn == s.conn
	s.conn = conn
	switch {
	case resp.ErrorCode != 0:
		s.reset()
		if resp.ErrorCode == CodeFetchSessionNotFound {
			s.id = 0
		}
		// On a new connection any session error is allowed, since the broker may have restarted. On the same
		// one only FETCH_SESSION_ID_NOT_FOUND is, and only if the broker may have dropped the session.
		if sameConn && (mustKeep || resp.ErrorCode != CodeFetchSessionNotFound) {
			return "ends a session without a cause: " + CodeName(resp.ErrorCode)
		}
		return ""
	case exchange.isFullFetch():
		s.id = resp.SessionID
		s.version = resp.Version
		s.responses = 0
		s.epoch = min(s.id, 1) // id 0 means that the broker has declined a session, so the next fetch is full too
	case resp.SessionID != s.id:
		return fmt.Sprintf("ends a session without a cause: request has id %d, response has %d", s.id, resp.SessionID)
	default:
		s.epoch++
		s.responses++
	}
	for i := range s.partitions {
		if problem := s.partitions[i].update(exchange); problem != "" {
			return fmt.Sprintf("%s; %s-%d", problem, exchange.topic, s.partitions[i].Partition)
		}
	}
	return ""
}

// update applies a response, which may omit the partition. It returns "", or what is wrong if the broker
// has skipped the partition too often.
func (p *sessionPartition) update(exchange *fetchExchange) string {
	p.reported.RecordBatches = nil
	if p.timesStarved+p.timesOmitted == 0 {
		p.maxSkips = 0
	}
	p.maxSkips = max(p.maxSkips, len(exchange.requested))

	got := exchange.responseFor(p.Partition)
	switch {
	case got != nil:
		p.reported = *got
		p.timesOmitted = 0
	case p.reported.HighWatermark < 0 && exchange.belowMaxBytes():
		// The response has room, and the client does not know the partition's offsets. The broker may still
		// omit it for a while, because it expects the disk reads for other partitions to fill the response.
		p.timesOmitted++
		if p.timesOmitted > p.maxSkips {
			return "keeps omitting a partition"
		}
	}

	// A partition starves if it has local records to read, but got none, and no error or redirection either.
	served := p.reported.ErrorCode == 0 && p.reported.PreferredReadReplica < 0
	skipped := len(p.reported.RecordBatches) == 0 && p.FetchOffset < p.reported.HighWatermark
	starves := served && skipped && !exchange.mayAwaitStore(&p.FetchRequestTopicPartition)
	switch {
	case !starves:
		p.timesStarved = 0
		return ""
	case exchange.recordBytes() == 0:
		return noProgress
	}
	p.timesStarved++
	if p.timesStarved > p.maxSkips {
		return "starves a partition"
	}
	return ""
}
