package broker

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/internal/access/audit"
	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/internal/protocol/api"
	"github.com/pawlbroker/pawl/broker/internal/registry/schemastore"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/registry/registrywire"
)

func newSchemaCoordinator(c Config) *coordination.Runtime {
	return coordination.New(schemastore.Definition(), coordination.Config{
		Timeout: 5 * time.Second, LoadBytes: 1 << 20, RetryDelay: 100 * time.Millisecond, MaxReloadDelay: 2 * time.Second,
	}, c.ID)
}

// sampleSchemas adds the registry's limits, if this node is its coordinator.
func (n *Node) sampleSchemas(s *telemetry.Sample) {
	for active := range n.cluster.coordinators.byRoute(api.SchemaCoordinator).ActiveShards() {
		s.Limits = append(s.Limits, schemastore.Limits(active.Shard)...)
	}
}

// schemaRouter takes the requests of the schema registry to the schema coordinator: the leader of the only partition
// of __pawl_schemas, on this node or another. Such a request is a DescribeCluster with the operation in its tagged
// fields; see package registrywire.
//
// The router makes one attempt. A request that it has not delivered gets COORDINATOR_LOAD_IN_PROGRESS, so that its
// sender knows that repeating it is safe.
type schemaRouter struct {
	node      *Node
	forwarded map[uint64]*Request // by the sequence number of their calls
	lastSeq   uint64
}

func (s *schemaRouter) init(n *Node) { s.node, s.forwarded = n, map[uint64]*Request{} }

// The router implements component only to get responses from other nodes. It has no timers and no output to flush.
func (*schemaRouter) nextWake() clock.Instant { return clock.Never }
func (*schemaRouter) wake(clock.Instant)      {}
func (*schemaRouter) flush() bool             { return false }

// handle routes a request. If another node has forwarded it, that node has already checked the feature level and that
// the topic exists.
func (s *schemaRouter) handle(r *Request) {
	n := s.node
	op, _ := registrywire.OpOf(r.Body)
	_, topicExists := n.Image().Topic(metadata.Schemas)
	switch {
	case n.Image().FeatureLevel() < metadata.LevelSchemas && !s.isForwarded(r):
		n.reply(r.Caller, wire.ErrorResponse(r.Body, fmt.Errorf("%w: %w", wire.ErrUnsupportedVersion, registrywire.ErrFeatureLevel)))
		return
	case topicExists || s.isForwarded(r):
		s.deliver(r)
	case op.IsWrite():
		s.createTopic(r)
	default:
		s.readWithoutTopic(r)
	}
	// The HTTP server, which acts as the node, audits its callers itself.
	if client, ok := clientOf(r); ok && op.IsWrite() && client.Principal != wire.NodePrincipal {
		n.auditor.write(audit.Changed, client, slog.String("api", "SchemaRegistry"), slog.String("resource_type", "TOPIC"),
			slog.String("resource", metadata.Schemas), slog.String("detail", fmt.Sprint("operation=", op)), slog.String("result", "SUBMITTED"))
	}
}

// isForwarded reports whether another node has sent r, which is therefore not forwarded again.
func (s *schemaRouter) isForwarded(r *Request) bool {
	return r.Peer != wire.NoPeer && r.Peer != s.node.cfg.ID
}

// deliver passes r to the leader of the topic's partition.
func (s *schemaRouter) deliver(r *Request) {
	n := s.node
	// Locate succeeds if this node is the coordinator and has loaded the partition.
	if _, err := n.cluster.coordinators.byRoute(api.SchemaCoordinator).Locate(schemastore.Key); err == nil {
		n.cluster.coordinators.request(api.SchemaCoordinator, r)
		return
	}
	leader := metadata.NoNode
	if t, ok := n.Image().Topic(metadata.Schemas); ok {
		if p, ok := n.Image().Partition(t.ID, 0); ok {
			leader = p.Leader
		}
	}
	if leader == metadata.NoNode || leader == n.cfg.ID || s.isForwarded(r) {
		s.notExecuted(r, metadata.Schemas+" has no leader, or its leader is loading it")
		return
	}
	s.lastSeq++
	s.forwarded[s.lastSeq] = r
	n.call(s, leader, s.lastSeq, &kmsg.DescribeClusterRequest{UnknownTags: r.Body.(*kmsg.DescribeClusterRequest).UnknownTags})
}

func (s *schemaRouter) handleResponse(reply PeerReply) {
	r := s.forwarded[uint64(reply.Call)]
	delete(s.forwarded, uint64(reply.Call))
	resp, ok := reply.Response.(*kmsg.DescribeClusterResponse)
	switch {
	case ok:
		relayed := *resp
		relayed.Version = r.Body.GetVersion()
		s.node.reply(r.Caller, &relayed)
	case errors.Is(reply.Err, wire.ErrNotSent):
		s.notExecuted(r, fmt.Sprintf("node %d is unreachable", reply.From))
	default:
		s.node.reply(r.Caller, wire.ErrorResponse(r.Body, fmt.Errorf("%w: no response from node %d",
			wire.ErrCoordinatorNotAvailable, reply.From)))
	}
}

// notExecuted rejects a request that has not reached the coordinator, with the error that allows a retry.
func (s *schemaRouter) notExecuted(r *Request, reason string) {
	s.node.reply(r.Caller, wire.ErrorResponse(r.Body, fmt.Errorf("%w: %s", wire.ErrCoordinatorLoading, reason)))
}

// createTopic creates the topic for the first write, which its sender then repeats.
func (s *schemaRouter) createTopic(r *Request) {
	s.node.callController(controller.AutoCreate([]string{metadata.Schemas}), func(resp kmsg.Response) {
		reason := metadata.Schemas + " is being created"
		if created, ok := resp.(*kmsg.CreateTopicsResponse); ok && len(created.Topics) == 1 && created.Topics[0].ErrorMessage != nil {
			reason += ": " + *created.Topics[0].ErrorMessage
		}
		s.notExecuted(r, reason)
	})
}

// readWithoutTopic serves a read from an empty registry, without creating the topic. This node's metadata may lag, so
// the controller must confirm that the topic does not exist, by accepting a validate-only request to create it.
func (s *schemaRouter) readWithoutTopic(r *Request) {
	probe := controller.AutoCreate([]string{metadata.Schemas})
	probe.ValidateOnly = true
	probe.Topics[0].ReplicationFactor = 1 // so that missing brokers do not fail it
	s.node.callController(probe, func(resp kmsg.Response) {
		result, ok := resp.(*kmsg.CreateTopicsResponse)
		if ok && len(result.Topics) == 1 && result.Topics[0].ErrorCode == wire.CodeNone {
			s.node.reply(r.Caller, schemastore.ReadEmpty(r.Body.(*kmsg.DescribeClusterRequest)))
		} else {
			s.deliver(r)
		}
	})
}
