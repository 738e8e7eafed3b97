// Package sharenode connects share groups to a node: the share partitions that it leads, and its share coordinator.
package sharenode

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/admission"
	"github.com/pawlbroker/pawl/broker/access/apiauth"
	"github.com/pawlbroker/pawl/broker/access/authorizer"
	"github.com/pawlbroker/pawl/broker/coordinator/hosting"
	"github.com/pawlbroker/pawl/broker/coordinator/sharestate"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/partition/share"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Component holds the share partitions and the share coordinator of one node.
type Component struct {
	Manager     *share.Manager
	Coordinator *hosting.Coordinator

	node *wiring.Node
	acls *admission.ACLs
}

// New adds the coordinator to coordinators, and registers the handlers.
func New(n *wiring.Node, coordinators *hosting.Set, acls *admission.ACLs, fetchMaxBytes int64) (*Component, wiring.Hooks) {
	c := &Component{node: n, acls: acls}
	definition := sharestate.Definition(sharestate.Config{Linger: n.Duration("share.coordinator.append.linger.ms")})
	c.Coordinator = coordinators.Add(api.ShareCoordinator, definition,
		n.Duration("share.coordinator.write.timeout.ms"), n.Config.Int("share.coordinator.load.buffer.size"))

	cfg := share.Config{Self: n.ID, FetchMaxBytes: fetchMaxBytes, LeaderLog: n.Table.LeaderLog, ReadRemote: n.Table.ReadRemote}
	if acls.Enabled() {
		cfg.Authorize = c.authorize
	}
	m := share.New(cfg)
	c.Manager = m
	n.Table.LogChanged = m.LogChanged
	coordinators.OnConfirmed = m.LeadershipConfirmed

	handle := func(r wiring.Request) {
		if _, isClient := admission.ClientOf(r); isClient {
			m.HandleRequest(r.Caller, r.Request, n.EventTime())
			return
		}
		for _, k := range sharestate.Reminded(r.Body) {
			m.Resume(k)
		}
		n.Reply(r.Caller, r.Body.ResponseKind())
	}
	n.Handlers.Register(kmsg.ShareFetch, handle)
	n.Handlers.Register(kmsg.ShareAcknowledge, handle)
	return c, wiring.Hooks{
		NextWake: m.NextWake, Wake: m.Wake, Flush: c.flush, HasWork: m.HasWork, ConnClosed: m.ConnClosed, SetLease: m.SetLeaseEnd, Sample: c.sample,
		Response: func(r wiring.Response) { m.HandleResponse(r.Seq, r.Message(), r.Err, n.EventTime()) },
		Start:    func() { m.Start(n.Image(), *n.Config) },
		Apply:    func(d metadata.Delta) { m.SetImage(n.Image(), d, *n.Config) },
	}
}

func (c *Component) authorize(client wire.RequestContext, key kmsg.Key, group, topic string) error {
	const read = kmsg.ACLOperationRead
	switch {
	case !c.acls.Require(client, key, apiauth.Permission{Operation: read, Resource: authorizer.Group, Name: group}):
		return wire.ErrGroupAuthorization
	case !c.acls.Require(client, key, apiauth.Permission{Operation: read, Resource: authorizer.Topic, Name: topic}):
		return wire.ErrTopicAuthorization
	}
	return nil
}

func (c *Component) flush() bool {
	if !c.Manager.HasWork() {
		return false
	}
	n := c.node
	out := c.Manager.Flush(n.EventTime())
	n.Output.Replies = append(n.Output.Replies, out.Replies...)
	n.Output.LogEntries = append(n.Output.LogEntries, out.LogEntries...)
	for _, j := range out.Jobs {
		n.Submit(j)
	}
	for _, f := range out.ReadFailures {
		n.Table.ReadFailed(f.Log, f.Err, n.EventTime(), n.Output)
	}
	for _, p := range out.Confirm {
		n.Table.Confirm(p.Topic, p.Partition, n.EventTime(), n.Output)
	}
	for _, call := range out.Calls {
		if call.To == share.Controller {
			n.CallController(call.Request.Body, func(resp kmsg.Response) { c.Manager.HandleResponse(call.Seq, resp, nil, n.EventTime()) })
		} else {
			n.Call(call.To, call.Seq, call.Request)
		}
	}
	return true
}

// Stores yields the coordinator's active shards, in partition order.
func (c *Component) Stores(yield func(storage.LogID, record.LeaderEpoch, *sharestate.Store)) {
	for s := range c.Coordinator.ActiveShards() {
		yield(s.Log, s.Epoch, sharestate.StoreOf(s.Shard))
	}
}

func (c *Component) sample(s *telemetry.Sample, _ telemetry.Detail) {
	s.Shares = c.samplePartitions()
	s.Limits = append(s.Limits, c.Manager.Limits()...)
}

// samplePartitions summarizes the share partitions that this node leads.
func (c *Component) samplePartitions() telemetry.Shares {
	sample := c.Manager.Sample(c.node.Now())
	stats := &sample.Stats
	s := telemetry.Shares{
		Sessions: sample.Sessions, Acquired: stats.Acquired, Redelivered: stats.Redelivered,
		Accepted: stats.Accepted, Released: stats.Released, Rejected: stats.Rejected,
		Expired: stats.LocksExpired, Exhausted: stats.Exhausted, DeadLetters: stats.DeadLetters, OversizedDeadLetters: stats.DeadLettersOversized,
		DeadLetterFailures: stats.DeadLetterFailures, StateWriteFailures: stats.StateWriteFailures, SessionsRejected: stats.SessionsRejected,
	}
	for _, p := range sample.Partitions {
		if n := len(s.ConsumingGroups); n == 0 || s.ConsumingGroups[n-1] != p.Group {
			s.ConsumingGroups = append(s.ConsumingGroups, p.Group)
		}
		s.Locked += p.Acquired
		s.PendingDeadLetters += p.PendingDeadLetters
		if p.DeadLetterError != "" {
			s.Blocked = append(s.Blocked, telemetry.BlockedDeadLetters{
				Group: p.Group, Topic: p.Topic, Partition: p.Partition, Records: p.PendingDeadLetters,
				DeadLetterTopic: p.DeadLetterTopic, Cause: p.DeadLetterError, NextStep: p.DeadLetterRemedy,
			})
		}
	}
	return s
}
