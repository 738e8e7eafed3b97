package controller

import (
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// View is the state from which a node serves read-only requests about the cluster.
type View struct {
	Image      metadata.Image
	Config     metadata.BrokerConfig // this node's configuration
	Self       metadata.NodeID
	ClusterID  string
	Controller metadata.NodeID // the active controller, or metadata.NoNode
	Quorum     Quorum          // the state of the metadata quorum
	// Host and Port are the address at which the client reached this broker, which
	// responses advertise to it. If Host is empty, they advertise the registered address.
	Host string
	Port int32
	// Context describes the request being handled.
	Context  wire.RequestContext
	ClientID string
	// LogLevel is the level of the node's logger, by Log4j's name.
	LogLevel string
	// AdmitMutation, if set, charges created or deleted partitions to the client's quota, or returns the
	// error with which to reject the request.
	AdmitMutation func(partitions int) error
	// ClusterTime is the wall time that the cluster agrees on, or 0 if it is unknown.
	ClusterTime record.Timestamp
	// Suspended, if set, reports whether this node may have been replaced as a partition's leader.
	Suspended func(*metadata.Partition) bool
	// ListsFenced, if set, reports whether a Metadata response lists a broker although it is fenced.
	ListsFenced func(metadata.NodeID) bool
}

// isUnfenced reports whether a broker is registered and unfenced.
func (v *View) isUnfenced(n metadata.NodeID) bool {
	b, ok := v.Image.Broker(n)
	return ok && !b.Fenced
}

// listedController returns the controller id for a response, which must be one of the brokers that the response
// lists: those that are unfenced, have the client's listener and are not dedicated controllers. If the active
// controller is not listed, it returns this broker, or another one if this node is a dedicated controller,
// since every broker forwards controller requests (KIP-590).
func (v *View) listedController() int32 {
	for _, n := range [...]metadata.NodeID{v.Controller, v.Self} {
		if v.isUnfenced(n) && v.hasListener(n) && !v.Image.DedicatedController(n) {
			return int32(n)
		}
	}
	if v.Image.DedicatedController(v.Self) {
		for b := range v.Image.Brokers() {
			if !b.Fenced && v.hasListener(b.Node) && !v.Image.DedicatedController(b.Node) {
				return int32(b.Node)
			}
		}
	}
	return int32(metadata.NoNode)
}

// listedLeader returns a partition's leader for a response, or NoNode if the response does not
// list that broker or it is suspended.
func (v *View) listedLeader(p *metadata.Partition) metadata.NodeID {
	if !v.isUnfenced(p.Leader) || !v.hasListener(p.Leader) || v.Suspended != nil && v.Suspended(p) {
		return metadata.NoNode
	}
	return p.Leader
}

func rackOrNull(b *metadata.Broker) *string {
	if b.Rack == "" {
		return nil
	}
	return &b.Rack
}

// The authorized operations of a response, as bit sets indexed by Kafka's AclOperation
// (KIP-430). With an authorizer, package apiauth replaces them in the response.
const (
	// The client did not ask for them.
	operationsNotRequested = -1 << 31
	// READ, WRITE, CREATE, DELETE, ALTER, DESCRIBE, DESCRIBE_CONFIGS and ALTER_CONFIGS.
	topicOperations = 1<<3 | 1<<4 | 1<<5 | 1<<6 | 1<<7 | 1<<8 | 1<<10 | 1<<11
	// CREATE, ALTER, DESCRIBE, CLUSTER_ACTION, DESCRIBE_CONFIGS, ALTER_CONFIGS and IDEMPOTENT_WRITE.
	clusterOperations = 1<<5 | 1<<7 | 1<<8 | 1<<9 | 1<<10 | 1<<11 | 1<<12
)

func toInt32s(list []metadata.NodeID) []int32 {
	ids := make([]int32, len(list))
	for i, n := range list {
		ids[i] = int32(n)
	}
	return ids
}

// offlineReplicas returns the replicas of p whose broker is fenced or unregistered, or whose data directory is
// offline.
func (v *View) offlineReplicas(p *metadata.Partition) (offline []metadata.NodeID) {
	for _, n := range p.Replicas {
		if !v.isUnfenced(n) || v.Image.Offline(n, p) {
			offline = append(offline, n)
		}
	}
	return offline
}
