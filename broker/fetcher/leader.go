package fetcher

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/list"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
)

// Fetch session epochs (KIP-227).
const (
	fullEpoch  int32 = 0         // a full fetch, which creates a session
	finalEpoch int32 = -1        // closes the session, or fetches without one
	firstEpoch int32 = 1         // of the first incremental fetch
	lastEpoch  int32 = 1<<31 - 1 // wraps around to firstEpoch
)

// leader is the fetch state for one leader node. A link is the state of one partition at that leader.
//
// Invariant: links and order hold the same links. followed counts those that are not
// removed, and active those that are fetchable.
type leader struct {
	node     metadata.NodeID
	links    map[storage.LogID]*link
	order    list.List[link] // the order of partitions in a full Fetch
	dirty    []*link         // links that may need a session update, oldest first
	active   int
	followed int

	sessionID    int32
	sessionEpoch int32         // of the next Fetch
	inFlight     uint64        // number of the call that awaits its response, or 0
	full         bool          // that call is a full fetch
	listed       int           // number of partitions that it lists
	closing      bool          // it closes the session, because no partition is followed
	nudgeAt      clock.Instant // when to interrupt it, or 0

	failures      int           // consecutive fetches without a usable response
	retryAt       clock.Instant // no Fetch is sent before this time
	failureLogged bool          // a failure was logged, and no fetch has succeeded since
}

// follow marks a partition as followed from this leader and returns its link.
func (l *leader) follow(log storage.LogID) *link {
	k := l.links[log]
	switch {
	case k == nil:
		k = &link{leader: l, log: log}
		l.links[log] = k
		l.order.PushBack(k, &k.orderLink)
	case !k.removed:
		return k
	}
	k.removed = false
	l.followed++
	return k
}

// leave marks a partition as no longer followed from this leader. Its link stays until the next Fetch,
// which must remove the partition from the session.
func (l *leader) leave(k *link) {
	k.removed, k.retryAt, k.failures = true, 0, 0
	l.followed--
}

// drop deletes a removed link.
func (l *leader) drop(k *link) {
	assert.That(k.removed && l.links[k.log] == k, "fetcher: dropped a partition that is in use")
	delete(l.links, k.log)
	l.order.Remove(&k.orderLink)
}

// done reports whether the leader has no partitions, call or session left.
func (l *leader) done() bool { return l.followed == 0 && l.inFlight == 0 && l.sessionID == 0 }

// nextWake returns when the next request to the leader is due.
func (l *leader) nextWake() clock.Instant {
	switch {
	case l.inFlight != 0 && l.nudgeAt == 0:
		return clock.Never
	case l.inFlight != 0:
		return l.nudgeAt
	case l.active > 0:
		return l.retryAt
	case l.followed == 0:
		// No partition is left, so the session can be closed and the leader forgotten at once.
		return 0
	}
	return clock.Never
}

// send sends the request that is due.
func (l *leader) send(f *Fetcher, now clock.Instant, out *Out) {
	switch {
	case l.inFlight != 0:
		l.nudge(f, now, out)
	case l.active > 0:
		l.fetch(f, out)
	case l.sessionID != 0:
		l.close(f, out)
	}
}

// fetch sends a full or incremental Fetch for the active partitions.
func (l *leader) fetch(f *Fetcher, out *Out) {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(f.cfg.MaxWait.Milliseconds()), f.cfg.MinBytes, f.cfg.MaxBytes
	req.SessionID, req.SessionEpoch = l.sessionID, l.sessionEpoch
	l.full, l.listed, l.nudgeAt = l.sessionEpoch == fullEpoch, 0, 0
	n := requestBuilder{req: req, partitionMaxBytes: f.cfg.PartitionMaxBytes}
	if l.full {
		l.addAll(&n)
		f.Stats.FullFetches++
	} else {
		l.addChanged(&n)
	}
	l.listed = n.listed
	f.Stats.Fetches++
	f.Stats.Named += int64(n.listed)
	f.Stats.Forgotten += int64(n.forgotten)
	l.inFlight = f.call(l.node, req, out)
}

// nudge sends an empty Fetch without a session, which makes the leader complete the delayed Fetch in
// flight. It is repeated until the response arrives: if the leader's machine lost power, only sending more
// data reveals that the connection is broken.
func (l *leader) nudge(f *Fetcher, now clock.Instant, out *Out) {
	assert.Reached("fetcher: delayed fetch interrupted")
	l.nudgeAt = now.Add(f.cfg.MaxBackoff)
	req := kmsg.NewPtrFetchRequest()
	req.SessionEpoch = finalEpoch
	f.Stats.Nudges++
	f.call(l.node, req, out)
}

// close closes the session once no partition is followed from the leader.
func (l *leader) close(f *Fetcher, out *Out) {
	req := kmsg.NewPtrFetchRequest()
	req.SessionID, req.SessionEpoch = l.sessionID, finalEpoch
	l.closing, l.nudgeAt = true, 0
	l.inFlight = f.call(l.node, req, out)
}

// closed resets the session after the closing request has succeeded or failed.
func (l *leader) closed() {
	l.closing, l.sessionID, l.sessionEpoch = false, 0, fullEpoch
}

// addAll lists every active partition, for a full fetch. That replaces the session, so every link is up to
// date afterwards, and the removed ones can be dropped.
func (l *leader) addAll(n *requestBuilder) {
	for k := l.order.Front(); k != nil; {
		next := k.orderLink.Next()
		k.dirty, k.needsResend, k.inSession = false, false, k.active()
		switch {
		case k.removed:
			l.drop(k)
		case k.inSession:
			k.sent = k.want
			n.add(k)
		}
		k = next
	}
	l.clearDirty()
}

// addChanged lists or forgets the partitions whose state in the leader's session is out of
// date, for an incremental fetch.
func (l *leader) addChanged(n *requestBuilder) {
	for _, k := range l.dirty {
		k.dirty = false
		switch {
		// Fetchable, but the session lacks the partition or its wanted position, or a response must be
		// resent.
		case k.active() && !k.settled():
			k.sent, k.inSession, k.needsResend = k.want, true, false
			n.add(k)
		case !k.active() && k.inSession:
			k.inSession, k.needsResend = false, false
			n.forget(k)
		}
		if k.removed {
			l.drop(k)
		}
	}
	l.clearDirty()
}

func (l *leader) clearDirty() {
	clear(l.dirty)
	l.dirty = l.dirty[:0]
}

// requestBuilder adds partitions to a Fetch request, grouped by topic.
type requestBuilder struct {
	req               *kmsg.FetchRequest
	partitionMaxBytes int32
	listed, forgotten int
	topics, forgets   map[[16]byte]int // index of each topic in req.Topics and req.ForgottenTopics
}

func (n *requestBuilder) add(k *link) {
	if n.topics == nil {
		n.topics = make(map[[16]byte]int)
	}
	i, ok := n.topics[k.log.Topic]
	if !ok {
		i = len(n.req.Topics)
		n.topics[k.log.Topic] = i
		t := kmsg.NewFetchRequestTopic()
		t.TopicID = k.log.Topic
		n.req.Topics = append(n.req.Topics, t)
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition = k.log.Partition
	p.CurrentLeaderEpoch = int32(k.want.leaderEpoch)
	p.FetchOffset = int64(k.want.offset)
	p.LastFetchedEpoch = int32(k.want.lastEpoch)
	p.LogStartOffset = int64(k.want.logStart)
	p.PartitionMaxBytes = n.partitionMaxBytes
	n.req.Topics[i].Partitions = append(n.req.Topics[i].Partitions, p)
	n.listed++
}

func (n *requestBuilder) forget(k *link) {
	if n.forgets == nil {
		n.forgets = make(map[[16]byte]int)
	}
	i, ok := n.forgets[k.log.Topic]
	if !ok {
		i = len(n.req.ForgottenTopics)
		n.forgets[k.log.Topic] = i
		t := kmsg.NewFetchRequestForgottenTopic()
		t.TopicID = k.log.Topic
		n.req.ForgottenTopics = append(n.req.ForgottenTopics, t)
	}
	n.req.ForgottenTopics[i].Partitions = append(n.req.ForgottenTopics[i].Partitions, k.log.Partition)
	n.forgotten++
}
