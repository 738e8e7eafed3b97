package controller

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
)

// A controller that starts at a new address may be part of a copy of a cluster, whose original still
// runs at the registered addresses. It therefore marks those as stale, so that they are not used
// until each node has made contact again.

// markStaleAddresses marks the addresses of all nodes except the registering one as stale, if the
// controller's own node is registered at a peer address that it no longer has. before is the image before
// the registration. It does nothing if the controller's node is already marked.
//
// A mark is a per-broker config whose value is the broker epoch that it applies to. The marks go first in
// the sequence, so that they are in effect by the time that the registration is.
func markStaleAddresses(s *sequence, before metadata.Image, registering metadata.NodeID) {
	own, ok := before.Broker(s.cfg.Node)
	if !ok || s.cfg.PeerAddress == "" {
		return
	}
	registeredAddress := fmt.Sprintf("%s:%d", own.PeerHost, own.PeerPort)
	if s.cfg.PeerAddress == registeredAddress || before.StaleAddress(own) {
		return
	}
	var marks []metadata.Record
	for b := range before.Brokers() {
		if b.Node != registering {
			assert.Reached("controller: registered address marked as stale")
			marks = append(marks, &metadata.ConfigureBroker{
				Node:  b.Node,
				Name:  metadata.StaleAddressConfig,
				Value: strconv.FormatInt(int64(b.Epoch), 10),
			})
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
