package access

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/client/tenant"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage/job"
)

const (
	checkNoEffect  = "denied requests have no effect"
	checkResponses = "responses follow the ACLs"
	checkLoaded    = "ACLs are loaded before they are used"
	checkQuotas    = "clients are throttled to their quotas"
)

// Checker checks every request of a tenant, and its response, against the node's ACLs and quotas. It
// implements cluster.Observer and cluster.Tap. A request passes through three stages:
//
//   - Stepping records it when it reaches the node.
//   - decide evaluates it as soon as the node handles client requests. It stores the ACLs of that moment,
//     and adds the labels of the allowed parts to permitted.
//   - Replied compares the response's error codes with those ACLs, and its throttle time with the quotas.
//
// The labels, called effects, are what a tenant embeds in whatever a request would change, such as a record
// or a topic name. checkEffects reports any that appears in a log or in the metadata without being in
// permitted.
type Checker struct {
	cluster.NopObserver
	*cluster.Cluster
	processes []process // by machine
	names     topicNames
	created   []*metadata.Topic // by tenants, and not deleted yet
	permitted map[string]bool   // the effects of allowed requests
	// reauthAfter is connections.max.reauth.ms.
	reauthAfter time.Duration
}

// process is the checker's state for one run of a node.
type process struct {
	startedAt metadata.Offset             // the cluster's metadata offset when the process started
	before    metadata.ACLSet             // as of the start of the current step
	pending   map[broker.Caller]*exchange // the tenants' requests that have no response yet
	undecided []*exchange                 // requests that arrived before the node was serving
	sessions  map[int32]string            // the topic of each fetch session
	// mutedUntil says, by connection, when its throttle time ends. The node must admit no request from the
	// connection before then (KIP-219).
	mutedUntil map[uint64]clock.Instant
	meters     meters             // each client's usage of its byte-rate quotas
	logins     map[uint64]session // the latest SASL login, by connection
	audited    []auditedChange    // changes that the node has audit-logged since its latest response
}

// exchange is a tenant's request at a node. Its items are the parts that are authorized separately, such
// as the topics of a Produce request.
type exchange struct {
	broker.Request
	items  []item
	policy policy            // the ACLs when the node began to handle the request
	quotas metadata.QuotaSet // the quotas at that time
}

// Attach adds a checker to a cluster that has not booted.
func Attach(c *cluster.Cluster) {
	checker := &Checker{Cluster: c, processes: make([]process, len(c.Machines)), names: topicNames{}, permitted: map[string]bool{}}
	// Each run draws 400 ms, 800 ms or 0, which means no limit.
	checker.reauthAfter = time.Duration(c.Kernel.Stream("access reauthentication").IntN(3)) * 400 * time.Millisecond
	c.SASL = checker.SASL
	c.Observers, c.Taps = append(c.Observers, checker), append(c.Taps, checker)
}

// Starting implements cluster.Observer.
func (c *Checker) Starting(m *cluster.Machine, _ *broker.Config) {
	c.processes[m.Index] = process{
		startedAt: c.Check.Newest().Offset(), pending: map[broker.Caller]*exchange{},
		logins: map[uint64]session{}, sessions: map[int32]string{}, mutedUntil: map[uint64]clock.Instant{}, meters: meters{byKey: map[meterKey]*meter{}},
	}
}

// Stepping implements cluster.Tap. It runs before the node handles an event. For an append, it checks the
// effects in the batches. For a client's request, it checks the login. For a tenant's, it also checks that
// the connection is not throttled, and keeps the request for Replied.
func (c *Checker) Stepping(m *cluster.Machine, ev broker.Event) {
	p := &c.processes[m.Index]
	p.before = m.Node.Image().ACLs()
	switch ev := ev.(type) {
	case broker.JobDone:
		if j, ok := ev.Job.(job.Append); ok {
			for _, batch := range j.Batches {
				c.checkEffects(m, tenant.Effects(batch)...)
			}
		}
	case broker.Request:
		if ev.Peer == wire.NoPeer {
			c.checkSession(m, &ev)
		}
		// Follow only tenants: other nodes are peers, and all other clients are anonymous. ApiVersions
		// needs no authorization.
		if ev.Peer != wire.NoPeer || ev.Principal == wire.Anonymous || ev.Body.Key() == kmsg.ApiVersions.Int16() {
			return
		}
		if early := p.mutedUntil[ev.Caller.Conn].Sub(c.Kernel.Now()); early > 0 {
			c.Check.Violate(checkQuotas, "%s admits a request of %s %v before its throttle time ends", m.Name, ev.Principal, early)
		}
		x := &exchange{Request: ev, items: itemsOf(&ev, c.names)}
		p.pending[ev.Caller], p.undecided = x, append(p.undecided, x)
		c.decide(m)
	}
}

// Stepped implements cluster.Observer.
func (c *Checker) Stepped(m *cluster.Machine, _ broker.Event) { c.decide(m) }

// decide evaluates the undecided requests against the node's current ACLs, permits the effects of their
// allowed items, and charges them to the quotas. It does nothing unless the node handles client requests,
// which it does while serving and during a controlled shutdown ("leaving").
func (c *Checker) decide(m *cluster.Machine) {
	p := &c.processes[m.Index]
	if len(p.undecided) == 0 {
		return
	}
	if phase, _ := m.Node.Ready(); phase != "serving" && phase != "leaving" {
		return
	}
	for _, x := range p.undecided {
		x.policy = policy{m.Node.Image().ACLs(), x.Context(), c.Config.Access.AllowIfNoACL == 1}
		for _, it := range x.items {
			c.permitted[it.effect] = c.permitted[it.effect] || it.allowed(x.policy)
		}
		p.meters.arrived(m, x)
	}
	p.undecided = nil
}

// checkEffects checks that each effect that a node has applied came from an allowed request.
func (c *Checker) checkEffects(m *cluster.Machine, effects ...string) {
	for _, effect := range effects {
		if !c.permitted[effect] {
			c.Check.Violate(checkNoEffect, "%s has applied %s", m.Name, effect)
		}
	}
}

// ImageChanged implements cluster.Observer. It checks the effects that appear in the metadata: topics
// that tenants created or deleted, and ACLs that they created.
func (c *Checker) ImageChanged(m *cluster.Machine) {
	image := m.Node.Image()
	for t := range image.Topics() {
		if effects := tenant.Effects([]byte(t.Name)); len(effects) > 0 && c.names[t.ID] == "" {
			c.checkEffects(m, effects...)
			c.created = append(c.created, t)
		}
		c.names[t.ID] = t.Name
	}
	c.created = slices.DeleteFunc(c.created, func(t *metadata.Topic) bool {
		if image.Deleted(t.ID) {
			c.checkEffects(m, deletionOf(t.Name))
		}
		return image.Deleted(t.ID)
	})
	for a := range image.ACLs().All() {
		c.checkEffects(m, tenant.Effects([]byte(a.Name))...)
	}
}

// Replied implements cluster.Tap. It checks the response to a tenant's request: that the node had loaded
// its ACLs, that the error codes follow them, and that the throttle time fits the quotas.
func (c *Checker) Replied(m *cluster.Machine, to broker.Caller, r wire.Response) {
	c.decide(m)
	p := &c.processes[m.Index]
	x, audited := p.pending[to], p.audited
	p.audited = nil
	// The request is complete. There is nothing to check if it was not a tenant's, or has no response.
	if delete(p.pending, to); x == nil || r.Body == nil {
		return
	}
	// The ACLs must be loaded before the node responds: it must be serving, and its metadata must be at
	// least as new as the cluster's was when the process started. The second condition is dropped once
	// faults have destroyed more than the cluster can repair (LivenessWaived).
	if at := m.Node.Image().Offset(); slices.Contains(p.undecided, x) || at < p.startedAt && !c.LivenessWaived() {
		c.Check.Violate(checkLoaded, "%s responds at metadata offset %d; the cluster was at %d when it started", m.Name, at, p.startedAt)
	}
	switch resp := r.Body.(type) {
	case *wire.FetchResponse:
		c.checkFetch(m, x, resp)
	case *kmsg.MetadataResponse:
		c.checkListing(m, x, resp)
		c.checkAddresses(m, resp)
	case kmsg.Response:
		// forwarded is set for the APIs that the node forwards to the controller.
		codes, forwarded := codesOf(resp, c.names)
		for _, it := range x.items {
			code, ok := codes[it.name]
			if !ok {
				c.Check.Violate(checkResponses, "%s omits %q from %s", m.Name, it.name, kmsg.NameForKey(resp.Key()))
			}
			allowed := it.allowed(x.policy)
			c.checkCode(m, x, it.name, code, allowed, !allowed || forwarded) // the controller may have other ACLs
			if forwarded && code == 0 {
				c.checkAudit(m, x, audited)
			}
		}
	}
	if problem := p.meters.replied(m, x, r); problem != "" {
		c.Check.Violate(checkQuotas, "%s, %s of %s: %s", m.Name, kmsg.NameForKey(r.Body.Key()), x.Principal, problem)
	}
	if r.Mute > 0 {
		p.mutedUntil[to.Conn] = c.Kernel.Now().Add(r.Mute)
		c.Count("access: throttled " + kmsg.NameForKey(r.Body.Key()))
	}
}

// checkCode checks the error code of one item of a request. mayAllow and mayDeny say which
// authorization results are acceptable. Both are set if the ACLs may have changed meanwhile.
func (c *Checker) checkCode(m *cluster.Machine, x *exchange, name string, code int16, mayAllow, mayDeny bool) {
	api := kmsg.Key(x.Body.Key())
	denied := code == kerr.TopicAuthorizationFailed.Code || code == kerr.GroupAuthorizationFailed.Code || code == kerr.ClusterAuthorizationFailed.Code
	switch {
	case code == kerr.UnknownTopicID.Code, api == kmsg.DeleteTopics && code == kerr.UnknownTopicOrPartition.Code: // these take precedence
	case denied && !mayDeny, !denied && !mayAllow:
		c.Check.Violate(checkResponses, "%s returns code %d for %s of %q by %s; allowed: %t", m.Name, code, api.Name(), name, x.Principal, mayAllow)
	case denied:
		c.Count("access: denied " + api.Name())
	case code == 0:
		c.Count("access: allowed " + api.Name())
	}
}

// checkFetch checks a Fetch response, which has at most one partition. A fetch may wait for records, so it
// must follow the ACLs at the time of the response rather than of the request. If the current step has
// changed them, both the old and the new ACLs are acceptable. A partition that an incremental response
// omits counts as allowed.
func (c *Checker) checkFetch(m *cluster.Machine, x *exchange, resp *wire.FetchResponse) {
	p, req := &c.processes[m.Index], x.Body.(*kmsg.FetchRequest)
	// A failed or throttled fetch has no partitions, and says nothing about authorization.
	if resp.ErrorCode != 0 || len(resp.Topics) == 0 && resp.ThrottleMillis > 0 {
		return
	}
	// An incremental request may omit the topic, so remember it by session.
	topic, code := p.sessions[req.SessionID], int16(0)
	if len(req.Topics) > 0 {
		topic = c.names.of(req.Topics[0].Topic, req.Topics[0].TopicID)
		p.sessions[resp.SessionID] = topic
	}
	if len(resp.Topics) > 0 {
		code = resp.Topics[0].Partitions[0].ErrorCode
	}
	before, now := x.policy, x.policy
	before.acls, now.acls = p.before, m.Node.Image().ACLs()
	was, is := before.topic(read, topic), now.topic(read, topic)
	if !is && x.policy.topic(read, topic) {
		c.Count("access: revoked during a fetch")
	}
	c.checkCode(m, x, topic, code, was || is, !was || !is)
}

// checkListing checks that a Metadata response lists exactly the topics that the client may
// describe.
func (c *Checker) checkListing(m *cluster.Machine, x *exchange, resp *kmsg.MetadataResponse) {
	for t := range m.Node.Image().Topics() {
		listed := slices.ContainsFunc(resp.Topics, func(l kmsg.MetadataResponseTopic) bool { return *l.Topic == t.Name })
		if listed != x.policy.topic(describe, t.Name) {
			c.Check.Violate(checkResponses, "%s lists %s to %s: %t", m.Name, t.Name, x.Principal, listed)
		}
	}
}
