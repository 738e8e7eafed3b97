package controller

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/assert"
)

// markStaleAddresses sets metadata.StaleAddressConfig for every node in before, once, if the
// controller's own node is registered there at a former peer address. The marks precede the
// registration that is being decided, after which its node uses the registered addresses again.
func markStaleAddresses(s *sequence, before metadata.Image, registering metadata.NodeID) {
	own, ok := before.Broker(s.cfg.Node)
	if !ok || s.cfg.PeerAddress == "" || s.cfg.PeerAddress == fmt.Sprintf("%s:%d", own.PeerHost, own.PeerPort) || before.StaleAddress(own) {
		return
	}
	var marks []metadata.Record
	for b := range before.Brokers() {
		if b.Node != registering {
			assert.Reached("controller: registered address marked as stale")
			marks = append(marks, &metadata.ConfigureBroker{Node: b.Node, Name: metadata.StaleAddressConfig, Value: strconv.FormatInt(int64(b.Epoch), 10)})
		}
	}
	s.records = slices.Insert(s.records, 0, marks...)
}

// confirmAddress removes the mark of a node whose registered process has reached the controller.
func confirmAddress(s *sequence, node metadata.NodeID) {
	if _, marked := s.image.BrokerConfig(node, metadata.StaleAddressConfig); marked {
		s.records = append(s.records, &metadata.ConfigureBroker{Node: node, Name: metadata.StaleAddressConfig, Unset: true})
	}
}
