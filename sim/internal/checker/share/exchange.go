package share

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file follows share sessions through their exchanges, each a request with its response. Begin applies a request's
// acknowledgements to the model. End checks their results, and then the records that the response acquires. Sessions
// matter because a member loses its locks when its session ends. Events are ordered by a logical time, sequence,
// which Checker.tick advances.

// The session epochs that open and close a share session.
const (
	OpenSession  = 0
	CloseSession = -1
)

// Process identifies one process of a node.
type Process struct {
	Node       metadata.NodeID
	Generation uint64
}

// NodeStatus is the state of a node when it receives a request or responds.
type NodeStatus struct {
	Process Process
	Now     clock.Instant // by the node's clock
	// LeaderEpoch returns the leader epoch of a partition in the node's metadata.
	LeaderEpoch func(storage.LogID) record.LeaderEpoch
	// StateEpochs has the state epoch of each share partition that the node has loaded.
	StateEpochs map[Key]int32
}

// leader identifies the owner of a share partition's locks.
type leader struct {
	process    Process
	epoch      record.LeaderEpoch
	stateEpoch int32
}

// leaderOf returns the model of the state epoch in which the node has loaded p, and the node's identity as p's leader.
// A state epoch lasts from one reset of p's offsets to the next. The model is nil if the node has not loaded p.
func (s NodeStatus) leaderOf(p *partition) (*stateEpoch, leader) {
	number, isLoaded := s.StateEpochs[p.Key]
	if !isLoaded {
		return nil, leader{}
	}
	return p.epochNumbered(number), leader{s.Process, s.LeaderEpoch(p.Log), number}
}

type sessionKey struct {
	process       Process
	group, member string
}

// session is a member's successive share sessions with one process.
type session struct {
	sessionKey
	// conns lists the connections that have carried the present session. If any of them closes, the node may release
	// the member's locks.
	conns []uint64
	// opener is the connection that opened the present session, or 0 if unknown. The session certainly closes with it.
	opener uint64
	// ends counts the events that may have released all the member's locks. A lock in the model holds only while this
	// count is the same as when the lock was granted.
	ends int
	// span is the current sessionSpan. A new one begins when the session opens, closes or forgets a partition.
	span *sessionSpan
	// lastEvent is when the member's last request arrived or a connection closed.
	lastEvent sequence
}

// sessionSpan is a period in which a session has forgotten no partition. Each delivery of a record points to the span
// in which it happened. closed is set if the span ended because the session closed, in which case the node has
// certainly released all records that were acquired during the span.
type sessionSpan struct {
	closed   bool
	closedBy clock.Instant // the latest time at which it may have closed, by the node's clock
	sources  []source
}

// close records that the node has certainly closed the session.
func (s *session) close(now clock.Instant) {
	s.span.closed, s.span.closedBy = true, now
	s.span = &sessionSpan{}
}

// Exchange is a ShareFetch or ShareAcknowledge request that a node is handling.
type Exchange struct {
	session *session
	began   sequence
	status  NodeStatus // at the beginning
	acks    []*partitionAcks
	maxWait time.Duration // 0 unless the request may wait for records
	// replacedConns are the connections of the session that the request replaces.
	replacedConns []uint64
}

// Begin records that a node has received a ShareFetch or ShareAcknowledge request on a connection.
func (c *Checker) Begin(status NodeStatus, conn uint64, req kmsg.Request) *Exchange {
	x := &Exchange{began: c.tick(), status: status}
	var sessionEpoch int32
	switch req := req.(type) {
	case *kmsg.ShareFetchRequest:
		x.session, sessionEpoch = c.session(status.Process, *req.GroupID, *req.MemberID), req.ShareSessionEpoch
		if req.MaxRecords > 0 {
			x.maxWait = time.Duration(req.MaxWaitMillis) * time.Millisecond
		}
		if len(req.ForgottenTopicsData) > 0 {
			x.session.span = &sessionSpan{}
		}
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				for _, b := range p.AcknowledgementBatches {
					c.addAcks(x, storage.LogID{Topic: t.TopicID, Partition: p.Partition}, b.FirstOffset, b.LastOffset, b.AcknowledgeTypes)
				}
			}
		}
	case *kmsg.ShareAcknowledgeRequest:
		x.session, sessionEpoch = c.session(status.Process, *req.GroupID, *req.MemberID), req.ShareSessionEpoch
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				for _, b := range p.AcknowledgementBatches {
					c.addAcks(x, storage.LogID{Topic: t.TopicID, Partition: p.Partition}, b.FirstOffset, b.LastOffset, b.AcknowledgeTypes)
				}
			}
		}
	}

	s := x.session
	s.lastEvent = x.began
	switch sessionEpoch {
	case OpenSession:
		x.replacedConns = s.conns
		s.conns = nil
		s.opener = conn
		s.span = &sessionSpan{}
	case CloseSession:
		s.ends++
		s.close(status.Now)
	}
	for i, source := range s.span.sources {
		s.span.sources[i].stableEnd = source.partition.log.LastStable(0)
	}
	if !slices.Contains(s.conns, conn) {
		s.conns = append(s.conns, conn)
	}
	return x
}

func (c *Checker) session(process Process, group, member string) *session {
	key := sessionKey{process, strings.Clone(group), strings.Clone(member)}
	if c.sessions[key] == nil {
		c.sessions[key] = &session{sessionKey: key, span: &sessionSpan{}}
	}
	return c.sessions[key]
}

// ConnClosed records that a process has learned of the end of a connection.
func (c *Checker) ConnClosed(process Process, conn uint64, at clock.Instant) {
	now := c.tick()
	for _, s := range c.sessions { //pawl:unordered the sessions are independent
		if s.process == process && slices.Contains(s.conns, conn) {
			s.ends++
			s.lastEvent = now
			if conn == s.opener {
				s.close(at)
			}
		}
	}
}

// End checks a node's response. The checker must already know what was committed up to that time.
func (c *Checker) End(x *Exchange, status NodeStatus, resp kmsg.Response) {
	c.tick()
	sessionCode, ackCodes := errorCodes(resp)
	if sessionCode != 0 && x.replacedConns != nil { // the old session remains, and may have ended meanwhile
		x.session.conns = append(x.session.conns, x.replacedConns...)
		x.session.ends++
		x.session.opener = 0
	}
	for _, acks := range x.acks {
		code, isListed := ackCodes[acks.partition.Log]
		switch {
		case sessionCode != 0:
			c.endAcks(x, acks, sessionCode)
		case isListed:
			c.endAcks(x, acks, code)
		default:
			c.host.Violate(CheckConfirmed, "a response omits the result of an acknowledgement: %v", acks.partition)
		}
	}
	if fetch, ok := resp.(*kmsg.ShareFetchResponse); ok {
		c.checkEmptyFetch(x, status, fetch)
		for _, t := range fetch.Topics {
			for _, p := range t.Partitions {
				if len(p.AcquiredRecords) > 0 {
					key := Key{x.session.group, storage.LogID{Topic: t.TopicID, Partition: p.Partition}}
					c.checkAcquired(x, status, c.partition(key), p.AcquiredRecords)
				}
			}
		}
	}
}

// errorCodes returns the top-level error code of a response, and that of each partition's acknowledgements.
func errorCodes(resp kmsg.Response) (int16, map[storage.LogID]int16) {
	var sessionCode int16
	ackCodes := map[storage.LogID]int16{}
	switch resp := resp.(type) {
	case *kmsg.ShareFetchResponse:
		sessionCode = resp.ErrorCode
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				ackCodes[storage.LogID{Topic: t.TopicID, Partition: p.Partition}] = p.AcknowledgeErrorCode
			}
		}
	case *kmsg.ShareAcknowledgeResponse:
		sessionCode = resp.ErrorCode
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				ackCodes[storage.LogID{Topic: t.TopicID, Partition: p.Partition}] = p.ErrorCode
			}
		}
	}
	return sessionCode, ackCodes
}

// isDisturbed reports whether another request of the member or the end of a connection has overtaken the exchange,
// and may have ended locks.
func (x *Exchange) isDisturbed() bool { return x.session.lastEvent != x.began }

// changesNothing reports whether an error code means that no acknowledgement of a partition was applied. Any other
// error may come from a write whose outcome is unknown.
func changesNothing(code int16) bool {
	switch code {
	case kerr.InvalidRecordState.Code, kerr.InvalidRequest.Code, kerr.ShareSessionNotFound.Code, kerr.InvalidShareSessionEpoch.Code:
		return true
	}
	return false
}
