package broker

// From version 2.10, librdkafka discards a broker that a Metadata response omits, and a transaction that was waiting for
// that broker as its coordinator never completes. But an admin client sends some requests to every listed broker, and
// waits for one that is down. So a fenced broker stays listed only for what may be a producer of librdkafka, until that
// has found the new coordinator. A client id cannot tell the two apart, since all have the same by default.

import (
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
)

const (
	fencedListedFor = 30 * time.Second
	// discardingVersion is the version of Metadata that librdkafka 2.10 added.
	discardingVersion = 13
	// librdkafkaHandshake is its version of ApiVersions. That identifies it under any client.software.name, because the
	// next version is older than discardingVersion.
	librdkafkaHandshake = 3
	// transactionKeyType is FindCoordinator's type of a transactional id.
	transactionKeyType = 1
)

// clientRole is what the requests on a connection show of its client. A higher value is stronger evidence.
type clientRole uint8

const (
	unknownRole clientRole = iota
	adminRole              // has listed the cluster's brokers, topics or groups
	transactionalRole
)

func roleOf(body kmsg.Request) clientRole {
	switch req := body.(type) {
	case *kmsg.ListGroupsRequest:
		return adminRole
	case *kmsg.MetadataRequest:
		if len(req.Topics) == 0 {
			return adminRole
		}
	case *kmsg.AddOffsetsToTxnRequest, *kmsg.TxnOffsetCommitRequest:
		return transactionalRole
	case *kmsg.FindCoordinatorRequest:
		if req.CoordinatorType == transactionKeyType {
			return transactionalRole
		}
	case *kmsg.ProduceRequest:
		if req.TransactionID != nil {
			return transactionalRole
		}
	}
	return unknownRole
}

func mayBeLibrdkafka(req *kmsg.ApiVersionsRequest) bool {
	name := req.ClientSoftwareName
	return req.Version == librdkafkaHandshake || strings.Contains(name, "rdkafka") || strings.HasPrefix(name, "confluent-kafka")
}

type fencedListing struct {
	librdkafka map[uint64]clientRole // the open connections of that library
	// listedUntil is when each registered broker leaves the list, or clock.Never while it is unfenced.
	listedUntil map[metadata.NodeID]clock.Instant
}

// newFencedListing starts with this node on the list, because a restarted node serves before it is unfenced.
func newFencedListing(self metadata.NodeID) fencedListing {
	return fencedListing{
		librdkafka:  map[uint64]clientRole{},
		listedUntil: map[metadata.NodeID]clock.Instant{self: clock.Never},
	}
}

func (l *fencedListing) observeRequest(r *Request) {
	if role, ok := l.librdkafka[r.Caller.Conn]; ok {
		l.librdkafka[r.Caller.Conn] = max(role, roleOf(r.Body))
	} else if req, ok := r.Body.(*kmsg.ApiVersionsRequest); ok && mayBeLibrdkafka(req) {
		l.librdkafka[r.Caller.Conn] = unknownRole
	}
}

func (l *fencedListing) observeBrokers(image metadata.Image, now clock.Instant) {
	previous := l.listedUntil
	l.listedUntil = map[metadata.NodeID]clock.Instant{}
	for b := range image.Brokers() {
		l.listedUntil[b.Node] = clock.Never
		if b.Fenced {
			l.listedUntil[b.Node] = min(previous[b.Node], now.Add(fencedListedFor))
		}
	}
}

// filter returns the controller.View.ListsFenced of a request.
func (l *fencedListing) filter(r *Request, now clock.Instant) func(metadata.NodeID) bool {
	req, ok := r.Body.(*kmsg.MetadataRequest)
	role, isLibrdkafka := l.librdkafka[r.Caller.Conn]
	if !ok || req.Version < discardingVersion || !isLibrdkafka {
		return nil
	}
	// A producer also lists the brokers, until it has a topic. Only its own lookups allow the creation of topics.
	isProducerLookup := len(req.Topics) > 0 && req.AllowAutoTopicCreation
	if role == adminRole && !isProducerLookup {
		return nil
	}
	return func(node metadata.NodeID) bool { return now < l.listedUntil[node] }
}
