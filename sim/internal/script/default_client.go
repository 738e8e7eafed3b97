package script

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage/record"
)

// clientLibrary has the default timeouts of a Kafka client. Both libraries refresh their metadata every five minutes,
// which no script lasts.
type clientLibrary struct {
	name            string
	responseTimeout time.Duration // after which it closes the connection
}

var clientLibraries = []clientLibrary{{"librdkafka", time.Minute}, {"Java", 30 * time.Second}}

const (
	produceTimeout = 30 * time.Second
	clientBackoff  = 250 * time.Millisecond
)

// defaultClient repeats one kind of request, and finds its broker as those libraries do. It looks again only after a
// lost connection or an error about leadership, and asks the same broker for as long as that keeps the connection open.
type defaultClient struct {
	clientLibrary
	*env
	api         kmsg.Key
	conns       *kafka.Cluster
	source      node // gets the lookups
	target      node // the leader or coordinator, or NoNode
	succeededAt clock.Instant
}

// HandleEvent implements kernel.Handler, and sends the next request.
func (c *defaultClient) HandleEvent(kernel.EventType, uint64) {
	if c.target == metadata.NoNode {
		c.lookUp()
		return
	}
	c.conns.SendToNode(int(c.target-1), c.nextRequest(), func(resp kmsg.Response, err error) {
		c.Kernel.After(clientBackoff, c, 0, 0)
		c.source = c.target
		if err != nil {
			c.target = metadata.NoNode
			return
		}
		switch kerr.ErrorForCode(kafka.ErrorCode(resp)) {
		case nil:
			c.succeededAt = c.Kernel.Now()
		case kerr.NotLeaderForPartition, kerr.KafkaStorageError, kerr.NotCoordinator, kerr.CoordinatorNotAvailable:
			c.target = metadata.NoNode
		}
	})
}

func (c *defaultClient) nextRequest() kmsg.Request {
	switch c.api {
	case kmsg.Produce:
		const aboveMTU = 6000 // even if the network splits it
		batch := record.NewBuilder().Append(c.Clocks.Now(), nil, make([]byte, aboveMTU)).Build(record.Options{})
		return kafka.ProduceRequest(firstPartition, batch, produceTimeout)
	case kmsg.Fetch:
		return kafka.FetchRequest(firstPartition, 0, 1)
	}
	return kafka.OffsetCommitRequest(group, firstPartition, 0, "")
}

func (c *defaultClient) lookUp() {
	if !c.conns.Connected(int(c.source - 1)) {
		c.source = c.source%node(c.conns.Nodes()) + 1
	}
	var req kmsg.Request = &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(topic)}}}
	if c.api == kmsg.OffsetCommit {
		req = &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{group}}
	}
	c.conns.SendToNode(int(c.source-1), req, func(resp kmsg.Response, _ error) {
		c.Kernel.After(clientBackoff, c, 0, 0)
		switch resp := resp.(type) {
		case *kmsg.MetadataResponse:
			c.target = node(resp.Topics[0].Partitions[0].Leader)
		case *kmsg.FindCoordinatorResponse:
			c.target = node(resp.Coordinators[0].NodeID)
		}
	})
}
