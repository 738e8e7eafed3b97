package wire

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire/api"
)

// ServedToPeers returns the versions of an API that nodes send each other.
func ServedToPeers(key int16) (Range, bool) {
	p := api.Lookup(key).Peer
	if p == nil {
		return Range{}, false
	}
	return Range{kmsg.Key(key), p.Version, p.Version, p.Version}, true
}

// privateRequest is a request of one of pawl's own APIs, which kmsg does not know.
type privateRequest interface {
	name() string
	sender() metadata.NodeID
}

// newPeerRequest returns an empty request of a Kafka API or a private one.
func newPeerRequest(key kmsg.Key) kmsg.Request {
	switch key {
	case keyPeerHello:
		return &PeerHello{}
	case keyQuorumMessages:
		return &QuorumMessages{}
	case keyProgress:
		return &Progress{}
	case api.LeaderCheck:
		return &LeaderCheck{}
	case api.HealthReport:
		return &HealthReport{}
	case api.Repair:
		return &Repair{}
	case api.AlterRemoteLog:
		return &AlterRemoteLog{}
	}
	return kmsg.RequestForKey(key.Int16())
}

// apiName returns the name of an API.
func apiName(key kmsg.Key) string {
	if p, ok := newPeerRequest(key).(privateRequest); ok {
		return p.name()
	}
	return key.Name()
}

// senderOf returns the node id that a request between nodes names as its sender, if it has such a field. The
// request's API must be one of ServedToPeers.
func senderOf(body kmsg.Request) (metadata.NodeID, bool) {
	if p, ok := body.(privateRequest); ok {
		return p.sender(), true
	}
	if id := api.Lookup(body.Key()).Peer.Sender; id != nil {
		return metadata.NodeID(id(body)), true
	}
	return NoPeer, false
}
