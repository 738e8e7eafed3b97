package fetcher

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/list"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
)

// Fetch session epochs (KIP-227).
const (
	initialEpoch int32 = 0         // a full fetch, which creates a session
	finalEpoch   int32 = -1        // closes the session, or fetches without one
	firstEpoch   int32 = 1         // of the first incremental fetch
	lastEpoch    int32 = 1<<31 - 1 // wraps around to firstEpoch
)

// leaderState is the fetch state for one leader node.
//
// A partition is followed while this node replicates it from that leader, and is marked as removed afterwards. A followed
// partition is fetchable unless it is paused, is backing off after an error, or awaits its new position after a
// response. If a fetchable partition needs a session update while the leader delays a Fetch, that Fetch is interrupted.
//
// Invariant: partitions and order hold the same elements. followedCount counts those that are not removed,
// and fetchableCount those that are fetchable.
type leaderState struct {
	node           metadata.NodeID
	partitions     map[storage.LogID]*partitionState
	order          list.List[partitionState] // the order of partitions in a full Fetch
	dirty          []*partitionState         // partitions that may need a session update, oldest first
	fetchableCount int
	followedCount  int
	staleCount     int // how many of dirty still need the update

	sessionID    int32
	sessionEpoch int32         // of the next Fetch
	inFlightSeq  uint64        // number of the call that awaits its only response, or 0
	fullFetch    bool          // that call is a full fetch
	listedCount  int           // number of partitions that it lists
	closing      bool          // it closes the session, because no partition is followed
	interruptAt  clock.Instant // when to interrupt it, or 0

	mayStream  bool          // the host can deliver partial responses
	stream     streamState   // has no calls while inFlightSeq is set
	window     window        // outlasts the session
	eagerUntil clock.Instant // see requestEager

	failures      int           // consecutive fetches without a usable response
	retryAt       clock.Instant // no Fetch is sent before this time
	failureLogged bool          // a failure was logged, and no fetch has succeeded since
}

// follow marks a partition as followed from this leader and returns its state.
func (l *leaderState) follow(log storage.LogID) *partitionState {
	ps := l.partitions[log]
	switch {
	case ps == nil:
		ps = &partitionState{leader: l, log: log}
		l.partitions[log] = ps
		l.order.PushBack(ps, &ps.orderLink)
	case !ps.removed:
		return ps
	}
	ps.removed = false
	l.followedCount++
	return ps
}

// unfollow marks a partition as no longer followed from this leader. Its state stays until the next Fetch,
// which must remove the partition from the session.
func (l *leaderState) unfollow(ps *partitionState) {
	ps.removed = true
	ps.retryAt = 0
	ps.failures = 0
	l.followedCount--
}

// drop deletes a removed partition's state.
func (l *leaderState) drop(ps *partitionState) {
	assert.That(ps.removed && l.partitions[ps.log] == ps, "fetcher: dropped a partition that is in use")
	delete(l.partitions, ps.log)
	l.order.Remove(&ps.orderLink)
}

// unused reports whether the leader has no partitions, call or session left.
func (l *leaderState) unused() bool {
	return l.followedCount == 0 && l.inFlightSeq == 0 && l.sessionID == 0
}

// nextWake returns when the next request to the leader is due.
func (l *leaderState) nextWake() clock.Instant {
	switch {
	case len(l.stream.calls) > 0:
		return l.nextRenewal()
	case l.inFlightSeq != 0 && l.interruptAt == 0:
		return clock.Never
	case l.inFlightSeq != 0:
		return l.interruptAt
	case l.fetchableCount > 0:
		return l.retryAt
	case l.followedCount == 0:
		// No partition is left, so the session can be closed and the leader forgotten at once.
		return 0
	}
	return clock.Never
}

// send sends the request that is due.
func (l *leaderState) send(f *Fetcher, now clock.Instant, out *Output) {
	switch {
	case l.inFlightSeq != 0:
		l.interrupt(f, now, out)
	case l.fetchableCount > 0:
		l.fetch(f, now, out)
	case l.sessionID != 0:
		l.closeSession(f, out)
	}
}

// fetch sends a full or incremental Fetch for the fetchable partitions.
func (l *leaderState) fetch(f *Fetcher, now clock.Instant, out *Output) {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis = int32(f.cfg.MaxWait.Milliseconds())
	req.MinBytes, req.MaxBytes = f.cfg.MinBytes, f.cfg.MaxBytes
	req.SessionID, req.SessionEpoch = l.sessionID, l.sessionEpoch
	l.fullFetch = l.sessionEpoch == initialEpoch
	l.listedCount = 0
	l.interruptAt = 0
	b := requestBuilder{req: req, seq: f.lastSeq + 1, partitionMaxBytes: f.cfg.PartitionMaxBytes}
	if l.fullFetch {
		l.addAll(&b)
		f.Stats.FullFetches++
	} else {
		l.addChanged(&b)
	}
	l.listedCount = b.listed
	f.Stats.Fetches++
	f.Stats.Named += int64(b.listed)
	f.Stats.Forgotten += int64(b.forgotten)
	if l.mayStream && !l.fullFetch {
		l.sendStreaming(f, req, now, out)
	} else {
		l.inFlightSeq = f.sendRequest(l.node, req, out)
	}
}

// interrupt sends an empty Fetch without a session, which makes the leader complete the delayed Fetch in
// flight. It is repeated until the response arrives: if the leader's machine lost power, only sending more
// data reveals that the connection is broken.
func (l *leaderState) interrupt(f *Fetcher, now clock.Instant, out *Output) {
	assert.Reached("fetcher: delayed fetch interrupted")
	l.interruptAt = now.Add(f.cfg.MaxBackoff)
	req := kmsg.NewPtrFetchRequest()
	req.SessionEpoch = finalEpoch
	f.Stats.Nudges++ // counts the interruptions
	f.sendRequest(l.node, req, out)
}

// closeSession closes the session once no partition is followed from the leader.
func (l *leaderState) closeSession(f *Fetcher, out *Output) {
	req := kmsg.NewPtrFetchRequest()
	req.SessionID, req.SessionEpoch = l.sessionID, finalEpoch
	l.closing = true
	l.interruptAt = 0
	l.inFlightSeq = f.sendRequest(l.node, req, out)
}

// sessionClosed resets the session after the closing request has succeeded or failed.
func (l *leaderState) sessionClosed() {
	l.closing = false
	l.sessionID = 0
	l.resetSession()
}

// resetSession makes the next Fetch a full one. The responses of streams that are still under way are ignored.
func (l *leaderState) resetSession() {
	l.sessionEpoch = initialEpoch
	l.stream = streamState{}
}

// addAll lists every fetchable partition, for a full fetch. That replaces the session, so every partition is
// up to date afterwards, and the removed ones can be dropped.
func (l *leaderState) addAll(b *requestBuilder) {
	for ps := l.order.Front(); ps != nil; {
		next := ps.orderLink.Next()
		ps.dirty, ps.needsResend = false, false
		ps.inSession = ps.fetchable()
		switch {
		case ps.removed:
			l.drop(ps)
		case ps.inSession:
			ps.sentPosition = ps.wantedPosition
			b.add(ps)
		}
		ps = next
	}
	l.clearDirty()
}

// addChanged lists or forgets the partitions whose state in the leader's session is out of
// date, for an incremental fetch.
func (l *leaderState) addChanged(b *requestBuilder) {
	for _, ps := range l.dirty {
		ps.dirty = false
		switch {
		// Fetchable, but the session lacks the partition or its wanted position, or a response must be
		// resent.
		case ps.fetchable() && !ps.sessionUpToDate():
			ps.sentPosition = ps.wantedPosition
			ps.inSession = true
			ps.needsResend = false
			b.add(ps)
		case !ps.fetchable() && ps.inSession:
			ps.inSession, ps.needsResend = false, false
			b.forget(ps)
		}
		if ps.removed {
			l.drop(ps)
		}
	}
	l.clearDirty()
}

func (l *leaderState) clearDirty() {
	for _, ps := range l.dirty {
		ps.setStale(false)
	}
	clear(l.dirty)
	l.dirty = l.dirty[:0]
}

// requestBuilder adds partitions to a Fetch request, grouped by topic.
type requestBuilder struct {
	req                        *kmsg.FetchRequest
	seq                        uint64 // the number that the call will get
	partitionMaxBytes          int32
	listed, forgotten          int
	topicIndex, forgottenIndex map[[16]byte]int // index of each topic in req.Topics and req.ForgottenTopics
}

func (b *requestBuilder) add(ps *partitionState) {
	if b.topicIndex == nil {
		b.topicIndex = make(map[[16]byte]int)
	}
	i, ok := b.topicIndex[ps.log.Topic]
	if !ok {
		i = len(b.req.Topics)
		b.topicIndex[ps.log.Topic] = i
		t := kmsg.NewFetchRequestTopic()
		t.TopicID = ps.log.Topic
		b.req.Topics = append(b.req.Topics, t)
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition = ps.log.Partition
	p.CurrentLeaderEpoch = int32(ps.wantedPosition.leaderEpoch)
	p.FetchOffset = int64(ps.wantedPosition.offset)
	p.LastFetchedEpoch = int32(ps.wantedPosition.lastFetchedEpoch)
	p.LogStartOffset = int64(ps.wantedPosition.logStart)
	p.PartitionMaxBytes = b.partitionMaxBytes
	if ps.wantedPosition.throttled {
		p.PartitionMaxBytes = ^b.partitionMaxBytes
	}
	b.req.Topics[i].Partitions = append(b.req.Topics[i].Partitions, p)
	ps.listedSeq = b.seq
	b.listed++
}

func (b *requestBuilder) forget(ps *partitionState) {
	if b.forgottenIndex == nil {
		b.forgottenIndex = make(map[[16]byte]int)
	}
	i, ok := b.forgottenIndex[ps.log.Topic]
	if !ok {
		i = len(b.req.ForgottenTopics)
		b.forgottenIndex[ps.log.Topic] = i
		t := kmsg.NewFetchRequestForgottenTopic()
		t.TopicID = ps.log.Topic
		b.req.ForgottenTopics = append(b.req.ForgottenTopics, t)
	}
	b.req.ForgottenTopics[i].Partitions = append(b.req.ForgottenTopics[i].Partitions, ps.log.Partition)
	b.forgotten++
}
