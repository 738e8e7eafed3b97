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
	// office runs the metadata log and, on its Raft leader, the controller. It is nil during recovery.
	office       *office.Office
	member       *membership.Member
	forward      *forward.Table
	fetcher      *fetcher.Fetcher
	coordinators coordinators
	transactions transactions

	// Each component appends to its Out, and its flush method drains it.
	officeOut  office.Out
	memberOut  membership.Out
	forwardOut forward.Out
	fetcherOut fetcher.Out

	progress          progressQueue
	pendingISRChanges partition.Alterations    // AlterPartition requests in flight
	knownPeers        membership.Acquaintances // addresses of nodes that may not be registered

	partitionsOpen bool     // the node has joined, and the table follows the image from then on
	joinRecords    [][]byte // being saved in place of a superseded metadata log, or nil

	broker metadata.BrokerConfig // this broker's static configuration with the dynamic settings applied

	// cachedTopic is the result of partitionTopic for cachedFor, which is immutable. One
	// entry suffices, because consecutive partitions mostly belong to the same topic.
	cachedFor   *metadata.Topic
	cachedTopic partition.Topic
}

func (c *cluster) init(cfg Config, env Env) {
	c.member = membership.New(cfg.member(env.Rand))
	c.forward = forward.New(forward.DefaultConfig())
	c.fetcher = fetcher.New(cfg.fetcher())
	c.knownPeers.Self, c.knownPeers.Configured = wire.Peer{ID: cfg.ID, Host: cfg.PeerHost, Port: cfg.PeerPort}, cfg.Controllers
	c.broker = cfg.Broker
}

// image returns the committed metadata that the node has applied. It is empty during recovery.
func (c *cluster) image() metadata.Image {
	if c.office == nil {
		return metadata.Image{}
	}
	return c.office.Log().Image()
}

// ClusterTime returns the wall time that retention and other expiry use. It reports false while the node
// cannot trust its wall clock, in which case nothing may expire.
func (n *Node) ClusterTime() (record.Timestamp, bool) {
	return n.cluster.member.ClusterTime(n.env.Clock.Now())
}

// DirectoryID identifies the node's data directory in the metadata quorum (KIP-853). The
// node must have finished its recovery.
func (n *Node) DirectoryID() [16]byte { return n.cluster.office.Directory() }
