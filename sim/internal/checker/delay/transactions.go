package delay

import (
	"strconv"
	"strings"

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
			c.waiting(key, 2*c.roundTrip(), func() clock.Instant {
				quiet := max(c.quorumQuiet(m.NodeID()), c.topicQuiet(metadata.TransactionState, m.NodeID()), c.requests.markerLinkBusyAt[m.Index])
				for _, topic := range t.Topics {
					quiet = max(quiet, c.topicQuiet(topic.Topic, m.NodeID()))
				}
				return quiet
			})
		}
	}
}
