// Package schemanode connects the schema registry to a node: its coordinator, the routing of requests to that, and the
// lookups of schema validation.
package schemanode

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/admission"
	"github.com/pawlbroker/pawl/broker/access/audit"
	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/coordinator/hosting"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/registry/internal/schemastore"
	"github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
	"github.com/pawlbroker/pawl/storage/record"
)

// Router takes the requests of package registrywire to the schema coordinator: the leader of the only partition of
// __pawl_schemas, on this node or another.
//
// The router makes one attempt. A request that it has not delivered gets COORDINATOR_LOAD_IN_PROGRESS, so that its
// sender knows that repeating it is safe.
type Router struct {
	node        *wiring.Node
	coordinator *hosting.Coordinator
	auditor     *admission.Auditor
	forwarded   map[uint64]wiring.Request // by the sequence number of their calls
	lastSeq     uint64
}

// NewRouter adds the coordinator to coordinators. copiedAt is when the node's files were copied, or 0.
func NewRouter(
	n *wiring.Node, coordinators *hosting.Set, auditor *admission.Auditor, copiedAt record.Timestamp,
) (*Router, wiring.Hooks) {
	const timeout, loadBytes = 5 * time.Second, 1 << 20
	s := &Router{node: n, auditor: auditor, forwarded: map[uint64]wiring.Request{}}
	s.coordinator = coordinators.Add(api.SchemaCoordinator, schemastore.Definition(copiedAt), timeout, loadBytes)
	return s, wiring.Hooks{Response: s.handleResponse, Sample: s.sample}
}

func (s *Router) sample(sample *telemetry.Sample, _ telemetry.Detail) {
	for active := range s.coordinator.ActiveShards() {
		sample.Limits = append(sample.Limits, schemastore.Limits(active.Shard)...)
	}
}

// Handle routes a request. If another node has forwarded it, that node has already checked that
// the topic exists.
func (s *Router) Handle(r wiring.Request) {
	n := s.node
	op, _ := registrywire.OpOf(r.Body)
	_, topicExists := n.Image().Topic(metadata.Schemas)
	switch {
	case topicExists || s.isForwarded(r):
		s.deliver(r)
	case op.IsWrite():
		s.createTopic(r)
	default:
		s.readWithoutTopic(r)
	}
	// The HTTP server, which acts as the node, audits its callers itself.
	if client, ok := admission.ClientOf(r); ok && op.IsWrite() && client.Principal != wire.NodePrincipal {
		change := audit.Change{ResourceType: "TOPIC", Resource: metadata.Schemas, Detail: fmt.Sprint("operation=", op)}
		s.auditor.LogChange(audit.Changed, client, "SchemaRegistry", change, "SUBMITTED")
	}
}

// isForwarded reports whether another node has sent r, which is therefore not forwarded again.
func (s *Router) isForwarded(r wiring.Request) bool {
	return r.Peer != wire.NoPeer && r.Peer != s.node.ID
}

// deliver passes r to the leader of the topic's partition.
func (s *Router) deliver(r wiring.Request) {
	n := s.node
	// Locate succeeds if this node is the coordinator and has loaded the partition.
	if _, err := s.coordinator.Locate(schemastore.Key); err == nil {
		s.coordinator.Handle(r)
		return
	}
	leader := metadata.NoNode
	if t, ok := n.Image().Topic(metadata.Schemas); ok {
		if p, ok := n.Image().Partition(t.ID, 0); ok {
			leader = p.Leader
		}
	}
	if leader == metadata.NoNode || leader == n.ID || s.isForwarded(r) {
		s.notExecuted(r, metadata.Schemas+" has no leader, or its leader is loading it")
		return
	}
	s.lastSeq++
	s.forwarded[s.lastSeq] = r
	tags := r.Body.(*kmsg.DescribeClusterRequest).UnknownTags
	n.Call(leader, s.lastSeq, wire.Request{Body: &kmsg.DescribeClusterRequest{UnknownTags: tags}})
}

func (s *Router) handleResponse(reply wiring.Response) {
	r := s.forwarded[reply.Seq]
	delete(s.forwarded, reply.Seq)
	resp, ok := reply.Body.(*kmsg.DescribeClusterResponse)
	switch {
	case ok:
		relayed := *resp
		relayed.Version = r.Body.GetVersion()
		s.node.Reply(r.Caller, &relayed)
	case errors.Is(reply.Err, wire.ErrNotSent):
		s.notExecuted(r, fmt.Sprintf("node %d is unreachable", reply.From))
	default:
		s.node.Fail(r, fmt.Errorf("%w: no response from node %d", wire.ErrCoordinatorNotAvailable, reply.From))
	}
}

// notExecuted rejects a request that has not reached the coordinator, with the error that allows a retry.
func (s *Router) notExecuted(r wiring.Request, reason string) {
	s.node.Fail(r, fmt.Errorf("%w: %s", wire.ErrCoordinatorLoading, reason))
}

// createTopic creates the topic for the first write, which its sender then repeats.
func (s *Router) createTopic(r wiring.Request) {
	s.node.CallController(controller.AutoCreate([]string{metadata.Schemas}), func(resp kmsg.Response) {
		reason := metadata.Schemas + " is being created"
		if created, ok := resp.(*kmsg.CreateTopicsResponse); ok && len(created.Topics) == 1 && created.Topics[0].ErrorMessage != nil {
			reason += ": " + *created.Topics[0].ErrorMessage
		}
		s.notExecuted(r, reason)
	})
}

// readWithoutTopic serves a read from an empty registry, without creating the topic. This node's metadata may lag, so
// the controller must confirm that the topic does not exist, by accepting a validate-only request to create it.
func (s *Router) readWithoutTopic(r wiring.Request) {
	probe := controller.AutoCreate([]string{metadata.Schemas})
	probe.ValidateOnly = true
	probe.Topics[0].ReplicationFactor = 1 // so that missing brokers do not fail it
	s.node.CallController(probe, func(resp kmsg.Response) {
		result, ok := resp.(*kmsg.CreateTopicsResponse)
		if ok && len(result.Topics) == 1 && result.Topics[0].ErrorCode == wire.CodeNone {
			s.node.Reply(r.Caller, schemastore.ReadEmpty(r.Body.(*kmsg.DescribeClusterRequest)))
		} else {
			s.deliver(r)
		}
	})
}

// Lookups returns the component that sends the partition table's registry requests to this node's Router.
func Lookups(n *wiring.Node) wiring.Hooks {
	return wiring.Hooks{
		Flush: func() bool {
			requests := n.Output.SchemaRequests
			n.Output.SchemaRequests = nil
			for _, r := range requests {
				n.Call(n.ID, r.Seq, wire.Request{Body: r.Body})
			}
			return len(requests) > 0
		},
		Response: func(r wiring.Response) { n.Table.SchemaResponse(r.Seq, r.Message(), r.Err, n.EventTime(), n.Output) },
	}
}
