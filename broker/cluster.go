package broker

import (
	"github.com/pawlbroker/pawl/broker/fetcher"
	"github.com/pawlbroker/pawl/broker/forward"
	"github.com/pawlbroker/pawl/broker/membership"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/office"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// cluster holds the components that deal with other nodes, and their pending output.
type cluster struct {
	controller *office.Office     // nil until the node has recovered its data directories
	membership *membership.Member // registers this broker and sends its heartbeats
	forwarder  *forward.Table     // sends requests to the active controller
	fetcher    *fetcher.Fetcher   // fetches the partitions that this node follows

	controllerOut office.Out
	membershipOut membership.Out
	forwarderOut  forward.Out
	fetcherOut    fetcher.Out

	progress          progressQueue         // synced offsets that this follower has yet to report to leaders
	pendingISRChanges partition.ISRChanges  // AlterPartition requests in flight
	knownPeers        membership.KnownPeers // addresses of nodes that may not be registered
	handover          handover

	authorizerChecked bool // checkAuthorizer has made its final decision
	partitionsOpen    bool // the local replicas are open, and each metadata change is applied to them
	// joinRecords is nil unless the node is giving up its metadata quorum to join a recovered one. It then
	// holds the records that are being written in place of the metadata log.
	joinRecords [][]byte

	brokerConfig metadata.BrokerConfig // this broker's static configuration with the dynamic settings applied

	// cachedConfig is the configuration of cachedTopicSource, which is immutable. One entry suffices, because the
	// partitions of a topic are assigned together, and topics with similar names are usually configured alike.
	cachedTopicSource *metadata.Topic
	cachedConfig      metadata.TopicConfig
	topicDefaults     topicDefaults // as last applied to all topics
}

func (c *cluster) init(cfg Config, env Env) {
	c.membership = membership.New(cfg.membershipConfig(env.Rand))
	// The first reading is trusted. Take it before recovery, which may be long, so that a jump meanwhile is detected.
	c.membership.ObserveWall(env.Clock.Wall(), env.Clock.Now(), &c.membershipOut)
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

// ClusterTime returns the wall time that retention and other expiry use. It reports false while the node
// cannot trust its wall clock, in which case nothing may expire.
func (n *Node) ClusterTime() (record.Timestamp, bool) {
	return n.cluster.membership.ClusterTime(n.env.Clock.Now())
}

// DirectoryID identifies the node's data directory in the metadata quorum (KIP-853). The
// node must have finished its recovery.
func (n *Node) DirectoryID() [16]byte { return n.cluster.controller.Directory() }
