package delay

import (
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// checkTransactions bounds the time from the decision of a transaction until its markers are written.
func (c *checker) checkTransactions() {
	const check = "transaction markers are not delayed"
	image := c.Check.Newest()
	if _, used := image.Topic(metadata.TransactionState); !used {
		return
	}
	for _, m := range c.Machines {
		if !m.Serving() {
			continue
		}
		for _, t := range m.Node.Transactions() {
			if !strings.HasPrefix(t.State, "Prepare") {
				continue
			}
			id := t.TransactionalID + " begun at " + strconv.FormatInt(t.StartTimestamp, 10)
			key := waitKey{check: check, what: "a decided transaction is not complete", node: m.NodeID(), id: id}
			// The description lists only unwritten markers, but each shares its request with the others of its leader.
			if c.waits[key] == nil {
				c.waits[key] = &wait{since: c.now(), partitions: partitionsOf(&t, m.Node.Image())}
			}
			w := c.waits[key]
			w.sample = c.samples
			c.bound(key, w.since, 2*c.roundTrip(), func() clock.Instant { return c.markersQuiet(m.NodeID(), w.partitions) })
		}
	}
}

// partitionsOf lists the partitions that may need a marker. A topic in the trash still does, even if another has taken
// its name.
func partitionsOf(t *kmsg.DescribeTransactionsResponseTransactionState, image metadata.Image) (names []partitionName) {
	for _, topic := range t.Topics {
		for _, index := range topic.Partitions {
			names = append(names, partitionName{topic: topic.Topic, index: index})
			for known := range image.AllTopics() {
				if known.OriginalName() == topic.Topic && index < known.Partitions {
					names = append(names, partitionName{id: known.ID, index: index})
				}
			}
		}
	}
	return names
}

// markersQuiet returns the time from which a coordinator and the partitions of one transaction are quiet.
func (c *checker) markersQuiet(coordinator metadata.NodeID, partitions []partitionName) clock.Instant {
	quiet := max(c.quorumQuiet(coordinator), c.topicQuiet(metadata.TransactionState, coordinator))
	for _, name := range partitions {
		p, ok := c.resolve(name)
		if !ok {
			return c.notQuiet()
		}
		quiet = max(quiet, c.reachQuiet(p, coordinator))
	}
	return quiet
}
