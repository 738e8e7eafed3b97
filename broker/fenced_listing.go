package broker

// From version 2.10, librdkafka discards a broker that a Metadata response omits, and a transaction that was waiting for
// that broker as its coordinator never completes. So a fenced broker stays listed for librdkafka until its clients have
// found the new coordinator. Other clients get Kafka's list, since their admin requests go to every listed broker.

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
)

type fencedListing struct {
	librdkafka map[uint64]bool // the open connections of that library
	// listedUntil is when each registered broker leaves the list, or clock.Never while it is unfenced.
	listedUntil map[metadata.NodeID]clock.Instant
}

func (l *fencedListing) observeRequest(r *Request) {
	req, ok := r.Body.(*kmsg.ApiVersionsRequest)
	if ok && (strings.Contains(req.ClientSoftwareName, "rdkafka") || strings.HasPrefix(req.ClientSoftwareName, "confluent-kafka")) {
		l.librdkafka[r.Caller.Conn] = true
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
	if !ok || req.Version < discardingVersion || !l.librdkafka[r.Caller.Conn] {
		return nil
	}
	return func(node metadata.NodeID) bool { return now < l.listedUntil[node] }
}
