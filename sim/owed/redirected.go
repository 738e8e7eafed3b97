package owed

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/client"
)

// The first versions of Produce and Fetch that name who leads (KIP-951).
const (
	produceNames = 10
	fetchNames   = 16
)

// seeRedirected writes to and reads from nodes that do not lead a partition, whether they have
// a replica or not, and sees that they say who does, and where.
func (c *Customer) seeRedirected() {
	c.SeePlaced()
	p, leader := c.part(0), c.placed[0][0]
	c.SeeOffset(p, client.Latest, c.ends[0]) // so that the topic's id is known
	for _, n := range c.Nodes {
		if n == metadata.NodeID(leader) {
			continue
		}
		want(c, fmt.Sprintf("node %d returns the current leader in Produce", n), c.node(n), c.produce(p, c.ends[0]), func(r *kmsg.ProduceResponse) error {
			got := &r.Topics[0].Partitions[0]
			var at []string
			for _, b := range r.Brokers {
				at = append(at, endpoint(b.NodeID, b.Host, b.Port, b.Rack))
			}
			return c.redirected(got.ErrorCode, r.Version >= produceNames, got.CurrentLeader.LeaderID, got.CurrentLeader.LeaderEpoch, at)
		})
		want(c, fmt.Sprintf("node %d returns the current leader in Fetch", n), c.node(n), c.fetch(p, 0), func(r *kmsg.FetchResponse) error {
			if len(r.Topics) == 0 {
				return code(r.ErrorCode)
			}
			got := &r.Topics[0].Partitions[0]
			var at []string
			for _, b := range r.Brokers {
				at = append(at, endpoint(b.NodeID, b.Host, b.Port, b.Rack))
			}
			return c.redirected(got.ErrorCode, r.Version >= fetchNames, got.CurrentLeader.LeaderID, got.CurrentLeader.LeaderEpoch, at)
		})
	}
}

// redirected judges what a node says that does not lead the first partition.
func (c *Customer) redirected(failed int16, names bool, leader, epoch int32, at []string) error {
	switch is := []string{c.address(metadata.NodeID(c.placed[0][0]))}; {
	case failed == 0:
		return errors.New("the node serves a partition that it does not lead")
	case failed != kerr.NotLeaderForPartition.Code || !names:
		return code(failed, kerr.NotLeaderForPartition)
	case leader != c.placed[0][0] || epoch != c.epochs[0] || !slices.Equal(at, is):
		return notYet(fmt.Sprint(leader, epoch, at), fmt.Sprint(c.placed[0][0], c.epochs[0], is))
	}
	return nil
}

// address is where clients find a node, and in which rack if there are others.
func (c *Customer) address(n metadata.NodeID) string {
	rack := ""
	if c.Cluster.Nodes() > 1 {
		rack = client.Rack(int(n) - 1)
	}
	return endpoint(int32(n), fmt.Sprintf("n%d", n), 9092, &rack)
}

// endpoint is what an answer says of where a node is.
func endpoint(n int32, host string, port int32, rack *string) string {
	if rack == nil {
		rack = new(string)
	}
	return fmt.Sprintf("%d@%s:%d in %s", n, host, port, *rack)
}
