package kafka

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/simnet"
)

// Cluster is a client's metadata cache and its connections, one per node, opened on demand. It looks a
// leader up again after an error or a timeout. With a single node it needs no lookups. Nodes are identified
// by their index, which is the node id minus 1.
type Cluster struct {
	k       *kernel.Kernel
	rng     *rand.Rand
	Name    string
	Timeout time.Duration
	Violate func(what string) // reports a protocol violation

	sessions []*Session // by node
	home     int        // the node for requests that any node can handle
	leaders  map[history.Partition]cachedLeader
	ids      map[string][16]byte // topic ids by name
	waiting  []*routed           // for a leader lookup, oldest first
	asking   bool                // a Metadata request is scheduled or in flight

	coordinators map[CoordinatorKey]int // cached nodes
}

// cachedLeader is the last known leader of a partition.
type cachedLeader struct {
	node  int      // -1 if it is not known
	epoch int32    // the highest leader epoch seen
	old   bool     // the response had no epoch, so epoch may belong to an earlier leader
	topic [16]byte // the topic id that epoch belongs to, or zero
}

// routed is a request that waits for a leader lookup.
type routed struct {
	part   history.Partition
	stale  func() bool // see AskLeader
	req    kmsg.Request
	answer Answer        // nil for a lookup without a request (see Learn)
	until  time.Duration // deadline, since the start of the run
}

const (
	whatRefresh kernel.What = iota // the timer event that starts a lookup
)

// NewCluster returns a client that knows only the nodes' addresses. client is its number, from which its
// name, client id and random streams derive. timeout bounds the wait for a connection, a response or a
// leader.
func NewCluster(k *kernel.Kernel, net *simnet.Net, client int, from simnet.Host, nodes []simnet.Host, timeout time.Duration, violate func(string)) *Cluster {
	c := &Cluster{
		k: k, rng: k.Stream("cluster", uint64(client)), Name: fmt.Sprintf("c%d", client), Timeout: timeout, Violate: violate,
		leaders: map[history.Partition]cachedLeader{}, ids: map[string][16]byte{}, coordinators: map[CoordinatorKey]int{},
	}
	for _, node := range nodes {
		c.sessions = append(c.sessions, NewSession(k, net, client, from, node, timeout, violate))
	}
	c.home = c.rng.IntN(len(nodes))
	return c
}

// Nodes returns the number of nodes.
func (c *Cluster) Nodes() int { return len(c.sessions) }

// FailFast makes requests fail as soon as a connection attempt does, as in the Java consumer, so
// that the caller can try another node.
func (c *Cluster) FailFast() {
	for _, s := range c.sessions {
		s.failFast = true
	}
}

// Unchecked leaves the checking of responses to the caller. The default checks assume that
// requests are neither denied nor throttled.
func (c *Cluster) Unchecked() {
	for _, s := range c.sessions {
		s.unchecked = true
	}
}

// Prefer selects the node, numbered from 0, that the next Ask or lookup uses.
func (c *Cluster) Prefer(node int) { c.home = node }

// Ask sends a request to any node. The callback is never called from within Ask.
func (c *Cluster) Ask(req kmsg.Request, answer Answer) {
	home := c.home
	c.sessions[home].Ask(req, func(resp kmsg.Response, err error) {
		if n := len(c.sessions); err != nil && c.home == home && n > 1 {
			c.home = (home + 1 + c.rng.IntN(n-1)) % n // try another node next
		}
		answer(resp, err)
	})
}

// AskNode sends a request to one node, numbered from 0.
func (c *Cluster) AskNode(node int, req kmsg.Request, answer Answer) {
	c.setTopicIDs(req)
	c.sessions[node].Ask(req, answer)
}

// setTopicIDs fills in the cached topic ids. An unknown id stays zero, and the session then chooses a
// request version that identifies topics by name.
func (c *Cluster) setTopicIDs(req kmsg.Request) {
	switch r := req.(type) {
	case *kmsg.FetchRequest:
		for i := range r.Topics {
			r.Topics[i].TopicID = c.ids[r.Topics[i].Topic]
		}
	case *kmsg.ProduceRequest:
		for i := range r.Topics {
			r.Topics[i].TopicID = c.ids[r.Topics[i].Topic]
		}
	case *kmsg.OffsetCommitRequest:
		for i := range r.Topics {
			r.Topics[i].TopicID = c.topicID(r.Topics[i].Topic)
		}
	case *kmsg.TxnOffsetCommitRequest:
		for i := range r.Topics {
			r.Topics[i].TopicID = c.topicID(r.Topics[i].Topic)
		}
	case *kmsg.OffsetFetchRequest:
		for i := range r.Groups {
			for j := range r.Groups[i].Topics {
				r.Groups[i].Topics[j].TopicID = c.topicID(r.Groups[i].Topics[j].Topic)
			}
		}
	}
}

// topicID returns a cached topic id. Otherwise it returns zero and starts a lookup, since
// finding a coordinator does not reveal topic ids.
func (c *Cluster) topicID(topic string) [16]byte {
	id := c.ids[topic]
	if id == [16]byte{} {
		c.Learn(history.Partition{Topic: topic})
	}
	return id
}

// AskLeader sends a request to a partition's leader, which it looks up first if necessary. stale may be nil.
// If it returns true when the request is about to be sent, the request fails with ErrNotSent.
func (c *Cluster) AskLeader(p history.Partition, stale func() bool, req kmsg.Request, answer Answer) {
	if node := c.Leader(p); node >= 0 {
		c.askLeader(node, p, stale, req, answer)
		return
	}
	c.waiting = append(c.waiting, &routed{p, stale, req, answer, time.Duration(c.k.Now()) + c.Timeout})
	c.refresh(0)
}

func (c *Cluster) askLeader(node int, p history.Partition, stale func() bool, req kmsg.Request, answer Answer) {
	c.setTopicIDs(req)
	c.sessions[node].AskUnless(stale, req, func(resp kmsg.Response, err error) {
		if err != nil {
			c.Moved(p)
		}
		answer(resp, err)
	})
}

// Leader returns the cached leader of a partition, or -1.
func (c *Cluster) Leader(p history.Partition) int {
	if len(c.sessions) == 1 {
		return 0
	}
	if l, ok := c.leaders[p]; ok {
		return l.node
	}
	return -1
}

// Epoch returns the epoch of the cached leader, or -1.
func (c *Cluster) Epoch(p history.Partition) int32 {
	if l, ok := c.leaders[p]; ok && l.node >= 0 && !l.old {
		return l.epoch
	}
	return -1
}

// Moved invalidates the cached leader of a partition and the id of its topic.
func (c *Cluster) Moved(p history.Partition) {
	delete(c.ids, p.Topic)
	if l, ok := c.leaders[p]; ok {
		l.node = -1
		c.leaders[p] = l
	}
}

// Learn starts a lookup of a partition's leader.
func (c *Cluster) Learn(p history.Partition) {
	c.waiting = append(c.waiting, &routed{part: p, until: time.Duration(c.k.Now()) + c.Timeout})
	c.refresh(0)
}

// refresh schedules a Metadata request, unless one is scheduled or in flight.
func (c *Cluster) refresh(after time.Duration) {
	if !c.asking {
		c.asking = true
		c.k.After(after, c, whatRefresh, 0)
	}
}

// Happen handles the timer that refresh has set: it sends one Metadata request for the topics of all waiting
// requests. It implements kernel.Handler.
func (c *Cluster) Happen(kernel.What, uint64) {
	c.expire()
	if len(c.waiting) == 0 {
		c.asking = false
		return
	}
	req := kmsg.NewPtrMetadataRequest()
	var names []string
	for _, w := range c.waiting {
		if !slices.Contains(names, w.part.Topic) {
			names = append(names, w.part.Topic)
			topic := kmsg.NewMetadataRequestTopic()
			topic.Topic = kmsg.StringPtr(w.part.Topic)
			req.Topics = append(req.Topics, topic)
		}
	}
	c.Ask(req, func(resp kmsg.Response, err error) {
		c.asking = false
		if err == nil {
			c.learn(resp.(*kmsg.MetadataResponse))
		}
		c.dispatch()
	})
}

// expire fails the requests whose lookup has timed out.
func (c *Cluster) expire() {
	now := time.Duration(c.k.Now())
	for len(c.waiting) > 0 && c.waiting[0].until <= now {
		w := c.waiting[0]
		c.waiting = c.waiting[1:]
		if w.answer != nil {
			w.answer(nil, fmt.Errorf("%w: no leader", ErrNotSent))
		}
	}
}

// dispatch sends the requests whose leader is known. For the rest it repeats the lookup after a backoff, at
// a random node. The leader that a lookup returns may be outdated, so a request can still be rejected.
func (c *Cluster) dispatch() {
	waiting := c.waiting
	c.waiting = nil
	for _, w := range waiting {
		switch node := c.Leader(w.part); {
		case node < 0:
			c.waiting = append(c.waiting, w)
		case w.answer != nil:
			c.askLeader(node, w.part, w.stale, w.req, w.answer)
		}
	}
	c.expire()
	if len(c.waiting) > 0 {
		c.home = c.rng.IntN(len(c.sessions))
		c.refresh(kernel.Between(c.rng, 5*time.Millisecond, 60*time.Millisecond))
	}
}

// learn checks a Metadata response and updates the cache from it. The response may be older than the cache,
// since each node has its own copy of the metadata.
func (c *Cluster) learn(r *kmsg.MetadataResponse) {
	// where maps the id of each live broker to its index, and "no leader" (-1) to -1. Node N must advertise
	// the address nN:9092.
	where := map[int32]int{-1: -1}
	for _, b := range r.Brokers {
		node := int(b.NodeID)
		if node < 1 || node > len(c.sessions) || b.Host != fmt.Sprintf("n%d", node) || b.Port != 9092 {
			c.Violate(fmt.Sprintf("Metadata has node %d at %s:%d", b.NodeID, b.Host, b.Port))
			return
		}
		where[b.NodeID] = node - 1
	}
	c.LearnIDs(r)
	for _, t := range r.Topics {
		if t.ErrorCode != 0 || t.Topic == nil {
			continue
		}
		// Exactly the two coordinator topics are internal. Version 0 has no such flag.
		if r.Version > 0 && t.IsInternal != (*t.Topic == metadata.ConsumerOffsets || *t.Topic == metadata.TransactionState) {
			c.Violate(fmt.Sprintf("Metadata has %s as internal: %v", *t.Topic, t.IsInternal))
		}
		for _, p := range t.Partitions {
			if r.Version > 0 && !validReplicas(p) {
				c.Violate(fmt.Sprintf("Metadata has %s-%d on %v, in sync %v, led by %d", *t.Topic, p.Partition, p.Replicas, p.ISR, p.Leader))
			}
			part := history.Partition{Topic: *t.Topic, Index: p.Partition}
			old, known := c.leaders[part]
			// Leader epochs restart when a topic is recreated, so they are comparable only within one topic
			// id. A missing id counts as the same topic.
			same := t.TopicID == old.topic || t.TopicID == [16]byte{} || old.topic == [16]byte{}
			if known && same && p.LeaderEpoch < old.epoch && p.LeaderEpoch >= 0 {
				continue // the response is older than the cache
			}
			node, ok := where[p.Leader]
			if !ok {
				node = -1 // the broker is offline
			}
			noEpoch := p.LeaderEpoch < 0 // old Metadata versions have no leader epoch
			// Keep the cached epoch, so that later responses can still be recognized as outdated.
			if noEpoch && same {
				p.LeaderEpoch = old.epoch
			}
			c.leaders[part] = cachedLeader{node, p.LeaderEpoch, noEpoch, t.TopicID}
		}
	}
}

// validReplicas reports whether the leader and the ISR are among the replicas.
func validReplicas(p kmsg.MetadataResponseTopicPartition) bool {
	is := func(node int32) bool { return slices.Contains(p.Replicas, node) }
	return len(p.Replicas) > 0 && (p.Leader < 0 || is(p.Leader)) && !slices.ContainsFunc(p.ISR, func(n int32) bool { return !is(n) })
}

// LearnIDs caches the topic ids in a response.
func (c *Cluster) LearnIDs(r *kmsg.MetadataResponse) {
	for _, t := range r.Topics {
		if t.ErrorCode == 0 && t.Topic != nil && t.TopicID != [16]byte{} {
			c.ids[*t.Topic] = t.TopicID
		}
	}
}

// ForgetTopicID invalidates the cached id of a topic.
func (c *Cluster) ForgetTopicID(topic string) { delete(c.ids, topic) }
