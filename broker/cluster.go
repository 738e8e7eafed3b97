package broker

import (
	"math/rand/v2"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller/quorumcontroller"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/membership"
	"github.com/pawlbroker/pawl/broker/membership/forward"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/partition/fetcher"
	"github.com/pawlbroker/pawl/broker/partition/logdir"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// cluster runs the components that deal with other nodes. It holds their pending output, and carries it out.
type cluster struct {
	node   *wiring.Node
	cfg    *Config
	life   *lifecycle
	dirs   *logdir.Set
	meters *meters
	peers  Peers                                                                  // Env.Peers
	call   func(from componentID, to metadata.NodeID, seq uint64, r wire.Request) // wiring.Node.Call for each component
	events clusterEvents

	controller *quorumcontroller.Runtime // nil until the node has recovered its data directories
	membership *membership.Member        // registers this broker and sends its heartbeats
	forwarder  *forward.Table            // sends requests to the active controller
	fetcher    *fetcher.Fetcher          // fetches the partitions that this node follows

	controllerOut quorumcontroller.Output
	membershipOut membership.Output
	forwarderOut  forward.Output
	fetcherOut    fetcher.Output

	progress          progressQueue         // synced offsets that this follower has yet to report to leaders
	pendingISRChanges partition.ISRChanges  // AlterPartition requests in flight
	knownPeers        membership.KnownPeers // addresses of nodes that may not be registered
	handover          handover

	authorizerChecked bool // checkAuthorizer has made its final decision
	// joinRecords is nil unless the node is giving up its metadata quorum to join a recovered one. It then
	// holds the records that are being written in place of the metadata log.
	joinRecords [][]byte
}

// clusterEvents pass on what concerns the node's other components.
type clusterEvents struct {
	committed func([]metadata.Delta) // the image or the active controller has changed
	joined    func()                 // the image contains a new registration of this process
	leased    func(until clock.Instant)
	released  func() // the node has entered the stopping phase
}

func (c *cluster) init(rng *rand.Rand) {
	cfg := c.cfg
	c.membership = membership.New(cfg.membershipConfig(rng))
	// The first reading is trusted. Take it before recovery, which may be long, so that a jump meanwhile is detected.
	c.membership.ObserveWall(c.node.Wall(), c.node.Now(), &c.membershipOut)
	c.forwarder = forward.New(forward.DefaultConfig())
	c.fetcher = fetcher.New(cfg.fetcherConfig())
	c.knownPeers.Self = wire.Peer{ID: cfg.ID, Host: cfg.PeerHost, Port: cfg.PeerPort}
	c.knownPeers.Configured = cfg.Controllers
}

// image returns the committed metadata that the node has applied. It is empty during recovery.
func (c *cluster) image() metadata.Image {
	if c.controller == nil {
		return metadata.Image{}
	}
	return c.controller.Log().Image()
}

// leader returns the active controller that the node knows of, or metadata.NoNode.
func (c *cluster) leader() metadata.NodeID {
	if c.controller == nil {
		return metadata.NoNode
	}
	return c.controller.Log().Leader()
}

// quorum returns the node's member of the metadata quorum, or nil during recovery.
func (c *cluster) quorum() *quorum.Quorum {
	if c.controller == nil {
		return nil
	}
	return c.controller.Log().Quorum()
}

func (c *cluster) disputed() error {
	if c.controller == nil {
		return nil
	}
	return c.controller.Disputed()
}

// time returns the cluster time; see ClusterTime.
func (c *cluster) time() (record.Timestamp, bool) { return c.membership.ClusterTime(c.node.Now()) }
