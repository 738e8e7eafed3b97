package broker

import (
	"cmp"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/admission"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group/groupnode"
	"github.com/pawlbroker/pawl/broker/coordinator/hosting"
	"github.com/pawlbroker/pawl/broker/coordinator/transaction/txnnode"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/share/sharenode"
	"github.com/pawlbroker/pawl/broker/partition/tier/tiernode"
	"github.com/pawlbroker/pawl/broker/registry/schemanode"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
	"github.com/pawlbroker/pawl/storage/record"
)

// A componentID names a component. Components get each event in this order.
type componentID uint64

const (
	replicationID componentID = iota
	controllerID
	membershipID
	forwarderID
	fetcherID
	coordinatorsID
	transactionsID
	sharesID
	tieringID
	schemaRouterID
	schemaLookupsID
	relayID
	numComponents
)

// timerKinds names the work of each component's Wake hook, for Env.Working.
var timerKinds = [numComponents]string{
	replicationID: "replication timers", controllerID: "controller timers", membershipID: "membership timers",
	forwarderID: "forwarder timers", fetcherID: "fetcher timers", coordinatorsID: "coordinator timers",
	transactionsID: "transaction timers", sharesID: "share partition timers", tieringID: "tiering timers",
	schemaRouterID: "registry timers", schemaLookupsID: "registry timers", relayID: "relay timers",
}

// initComponents creates the components. Their order here fixes the random numbers that they draw, and the ids of the
// coordinators' jobs and calls, so changing it changes every trace.
func (n *Node) initComponents() {
	c, hooks := &n.cluster, &n.components
	n.applier = metadataApplier{
		node: &n.shared, dirs: n.dirs, listing: &n.router.listing, peerMeter: &n.meters.peers,
		staticConfig: n.cfg.Broker, brokerConfig: n.cfg.Broker,
	}
	n.shared = wiring.Node{
		ID: n.cfg.ID, Config: &n.applier.brokerConfig, Table: n.partitionTable, Output: &n.out,
		Now: n.env.Clock.Now, Wall: n.env.Clock.Wall, EventTime: n.eventTime, Image: c.image,
		Submit: n.env.Disk.Submit, SendOneWay: n.sendOneWay, CallController: c.callController,
		Handlers:    new(api.Registry[func(wiring.Request)]),
		BrokerEpoch: func() metadata.BrokerEpoch { return c.membership.Epoch() },
		Retry:       func(r wiring.Request) { n.router.handleRequest(&Request{Caller: r.Caller, Request: *r.Request}) },
	}
	n.admission = admission.New(&n.shared, admission.Config{
		Started: func() bool { return n.life.phase >= serving },
		Leading: func() bool { return c.controller.Log().Leading() },
		Log:     func(level slog.Level, text string, attrs ...slog.Attr) { n.env.Log.Log(level, text, attrs...) },
	})
	n.tiering, hooks[tieringID] = tiernode.New(n.viewFor(tieringID), tiernode.Config{
		ClusterID: n.cfg.ClusterID, Rand: n.env.Rand, Objects: n.env.Objects, TransferBytes: n.cfg.TransferBytes,
		Active:       func() bool { return n.life.phase >= serving && n.life.phase < closing },
		IsController: func() bool { return n.life.partitionsOpen && c.leader() == n.cfg.ID },
		SetNoStore:   func(noStore bool) { c.membership.SetNoStore(noStore) },
	})

	*c = cluster{
		node: &n.shared, cfg: &n.cfg, life: &n.life, dirs: n.dirs, meters: n.meters, peers: n.env.Peers, call: n.call,
		events: clusterEvents{committed: n.applyDeltas, joined: n.handleJoined, leased: n.setLease, released: n.drain},
	}
	c.init(n.env.Rand)
	hooks[replicationID] = c.replicationHooks()
	hooks[controllerID] = c.controllerHooks()
	hooks[membershipID] = c.membershipHooks()
	hooks[forwarderID] = c.forwarderHooks()
	hooks[fetcherID] = c.fetcherHooks()
	n.relay, hooks[relayID] = newRelay(n.viewFor(relayID), c.leader)

	n.coordinators, hooks[coordinatorsID] = hosting.New(n.viewFor(coordinatorsID))
	n.coordinators.TakeListFilter = n.admission.ACLs.TakeListFilter
	groups := groupnode.New(&n.shared, n.coordinators, &n.admission.ACLs, n.env.Rand)
	var transactions *txnnode.Component
	transactions, hooks[transactionsID] = txnnode.New(n.viewFor(transactionsID), txnnode.Config{
		Coordinators: n.coordinators, Groups: groups, MaxEpoch: n.cfg.MaxProducerEpoch, CopiedAt: record.Timestamp(n.cfg.CopiedAtMillis),
		Stopping: func() bool { return n.life.phase >= stopping },
	})
	n.shares, hooks[sharesID] = sharenode.New(n.viewFor(sharesID), n.coordinators, &n.admission.ACLs, n.cfg.Partition.FetchMaxBytes)
	var schemas *schemanode.Router
	schemas, hooks[schemaRouterID] = schemanode.NewRouter(n.viewFor(schemaRouterID), n.coordinators,
		&n.admission.Auditor, record.Timestamp(max(n.cfg.CopiedAtMillis, n.cfg.RecreatedAtMillis)))
	hooks[schemaLookupsID] = schemanode.Lookups(n.viewFor(schemaLookupsID))
	for _, h := range hooks {
		if h.HasWork != nil {
			n.workChecks = append(n.workChecks, h.HasWork)
		}
	}

	n.inspector = inspector{
		node: &n.shared, life: &n.life, cluster: c, dirs: n.dirs, meters: n.meters, admission: n.admission,
		groups: groups, transactions: transactions, shares: n.shares, components: hooks[:],
		sliceItems: cmp.Or(n.cfg.SliceItems, component.DefaultSliceItems),
	}
	n.monitoring = monitoring{
		node: &n.shared, life: &n.life, cluster: c, inspector: &n.inspector, onOutput: n.env.Monitored, startedAt: n.meters.startedAt,
	}
	n.router = router{
		node: &n.shared, cfg: &n.cfg, life: &n.life, admission: n.admission,
		cluster: c, relay: n.relay, monitoring: &n.monitoring, dirs: n.dirs, coordinators: n.coordinators, schemas: schemas,
		shares: n.shares.Manager, setLogLevel: n.env.SetLogLevel, startLinkCall: n.env.LinkCall,
		listing: newFencedListing(n.cfg.ID), exitedUntil: map[metadata.NodeID]clock.Instant{}, logLevel: n.cfg.Broker.Text("pawl.log.level"),
	}
}

// viewFor returns a view of the node whose calls return their responses to the given component.
func (n *Node) viewFor(id componentID) *wiring.Node {
	view := n.shared
	view.Call = func(to metadata.NodeID, seq uint64, r wire.Request) { n.call(id, to, seq, r) }
	return &view
}

// runningComponents yields the components, or none during recovery, when the controller runtime does
// not exist yet.
func (n *Node) runningComponents(yield func(componentID, *wiring.Hooks) bool) {
	for i := range n.components {
		if n.cluster.controller == nil || !yield(componentID(i), &n.components[i]) {
			return
		}
	}
}

// flushComponents flushes each component once, and reports whether any had output.
func (n *Node) flushComponents() (busy bool) {
	for _, c := range n.runningComponents {
		if c.Flush != nil && c.Flush() {
			busy = true
		}
		// A flush may end the node's life cycle, after which no component may run.
		if n.life.phase >= closing {
			return true
		}
	}
	return busy
}

// localConn is the connection id of the requests that a node sends to itself.
const localConn = ^uint64(0)

// call implements wiring.Node.Call. The call's id includes the component's, so that the response is routed without a
// lookup table.
func (n *Node) call(from componentID, to metadata.NodeID, seq uint64, r wire.Request) {
	id := seq*uint64(numComponents) + uint64(from)
	switch {
	case to == n.cfg.ID:
		r.Peer = n.cfg.ID
		// An automatic topic creation carries the identity of the client that caused it in tagged fields.
		r.SetContext(wire.AttachedContext(r.Body)) // no effect on a forwarded request
		n.router.handleRequest(&Request{Caller: Caller{Conn: localConn, Seq: id}, Request: r})
	case n.env.Peers == nil:
		n.handlePeerReply(PeerReply{From: to, Call: CallID(id), Err: wire.ErrPeerGone})
	default:
		if from != relayID {
			to, r.Body = n.relay.nextHop(to, r.Body)
		}
		n.env.Peers.Call(to, CallID(id), r.Body)
	}
}

// handlePeerReply passes a response to the component that made the call.
func (n *Node) handlePeerReply(r PeerReply) {
	const count = CallID(numComponents)
	if respond := n.components[r.Call%count].Response; respond != nil {
		respond(wiring.Response{From: r.From, Seq: uint64(r.Call / count), Body: r.Response, Err: r.Err})
	}
}

// handleLocalReply handles the response to a request that the node has sent to itself.
func (n *Node) handleLocalReply(r wire.Reply) {
	reply := PeerReply{From: n.cfg.ID, Call: CallID(r.Caller.Seq), Response: r.Response.Body, Err: r.Response.Err}
	if r.Response.Close {
		reply.Err = wire.ErrPeerGone
	}
	n.handlePeerReply(reply)
}

// sendOneWay implements wiring.Node.SendOneWay.
func (n *Node) sendOneWay(to metadata.NodeID, req kmsg.Request) {
	if n.env.Peers != nil && to != n.cfg.ID {
		// No response will arrive, so the call id is unused.
		n.env.Peers.Call(to, 0, req)
	}
}
