package broker

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/access/apiauth"
	"github.com/pawlbroker/pawl/broker/internal/access/authorizer"
	"github.com/pawlbroker/pawl/broker/internal/share"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	handlers.Register(kmsg.ShareFetch, handleShareRequest)
	handlers.Register(kmsg.ShareAcknowledge, handleShareRequest)
}

func handleShareRequest(n *Node, r *Request) {
	n.cluster.shares.manager.HandleRequest(r.Caller, &r.Request, n.moment())
}

// sharePartitions is the component that connects the share partitions that this node leads to its logs, its
// disk and its peers.
type sharePartitions struct {
	node    *Node
	manager *share.Manager
}

func (s *sharePartitions) init(n *Node) {
	cfg := share.Config{
		Self:          n.cfg.ID,
		FetchMaxBytes: n.cfg.Partition.FetchMaxBytes,
		LeaderLog:     n.partitionTable.LeaderLog,
		ReadRemote:    n.partitionTable.ReadRemote,
	}
	if n.authorization.enabled {
		cfg.Authorize = s.authorize
	}
	s.node, s.manager = n, share.New(cfg)
	n.partitionTable.LogChanged = s.manager.LogChanged
}

// authorize returns an error unless the current ACLs let a client consume a topic as a member of a group.
func (s *sharePartitions) authorize(client wire.RequestContext, key kmsg.Key, group, topic string) error {
	az := &s.node.authorization
	access := az.access(client)
	const read = kmsg.ACLOperationRead
	switch {
	case !access.Allows(read, authorizer.Group, group):
		az.recordDenial(client, key, apiauth.Permission{Operation: read, Resource: authorizer.Group, Name: group})
		return wire.ErrGroupAuthorization
	case !access.Allows(read, authorizer.Topic, topic):
		az.recordDenial(client, key, apiauth.Permission{Operation: read, Resource: authorizer.Topic, Name: topic})
		return wire.ErrTopicAuthorization
	}
	return nil
}

// connClosed ends the share sessions of a connection. It also rejects the connection's ShareFetch requests that were
// deferred because the node is not serving yet. They would otherwise open sessions that nothing ends.
func (s *sharePartitions) connClosed(conn uint64) {
	n := s.node
	s.manager.ConnClosed(conn)
	orphaned := func(r Request) bool { return r.Caller.Conn == conn && r.Body.Key() == kmsg.ShareFetch.Int16() }
	for i := range n.deferredRequests {
		if r := &n.deferredRequests[i]; orphaned(*r) {
			n.reject(r)
		}
	}
	n.deferredRequests = slices.DeleteFunc(n.deferredRequests, orphaned)
}

func (s *sharePartitions) nextWake() clock.Instant { return s.manager.NextWake() }

func (s *sharePartitions) wake(now clock.Instant) { s.manager.Wake(now) }

func (s *sharePartitions) handleResponse(r PeerReply) {
	resp, _ := r.Response.(kmsg.Response)
	s.manager.HandleResponse(uint64(r.Call), resp, r.Err, s.node.moment())
}

// flush lets the manager do its pending work, and carries out its output. It reports whether there was any work.
func (s *sharePartitions) flush() bool {
	if !s.manager.HasWork() {
		return false
	}
	n := s.node
	out := s.manager.Flush(n.moment())
	n.out.Replies = append(n.out.Replies, out.Replies...)
	n.out.Lines = append(n.out.Lines, out.Lines...)
	for _, j := range out.Jobs {
		n.env.Disk.Submit(j)
	}
	for _, f := range out.ReadFailures {
		n.partitionTable.ReadFailed(f.Log, f.Err, n.moment(), &n.out)
	}
	// The manager needs proof that this node still leads these partitions.
	for _, p := range out.Confirm {
		n.partitionTable.Confirm(p.Topic, p.Partition, n.moment(), &n.out)
	}
	for _, call := range out.Calls {
		switch {
		case call.To == share.Controller:
			n.callController(call.Request.Body, func(resp kmsg.Response) {
				s.handleResponse(PeerReply{Call: CallID(call.Seq), Response: resp})
			})
		case call.To == n.cfg.ID:
			n.callLocal(s, call.Seq, call.Request)
		default:
			n.call(s, call.To, call.Seq, call.Request.Body)
		}
	}
	return true
}

// ShareSample is a summary of the share partitions that a node leads and has loaded.
type ShareSample = share.Sample

// ShareSample summarizes the share partitions that this node leads and has loaded. It changes nothing.
func (n *Node) ShareSample() ShareSample { return n.cluster.shares.manager.Sample(n.env.Clock.Now()) }
