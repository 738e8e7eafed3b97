package controller

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

const maxDefaultsBytes = 4 << 10

// recordDefaults stores the static defaults in a registration or heartbeat, if they have changed. The record goes first
// in the sequence, so that the node is never registered without them.
func recordDefaults(s *sequence, node metadata.NodeID, tags *kmsg.Tags) {
	text, _ := wire.GetTagBytes(tags, wire.TagDefaults)
	name := metadata.NodeDefaultsConfig(node)
	old, _ := s.image.BrokerConfig(metadata.ControllerStaticConfig, name)
	role, _ := wire.GetTagBytes(tags, wire.TagRole)
	hadOtherRole := old != "" && s.image.Role(node) != metadata.Role(role) || strings.HasSuffix(old, metadata.FormerRoleMark)
	if hasOneRole := metadata.Role(role) == metadata.BrokerRole || metadata.Role(role) == metadata.ControllerRole; hadOtherRole && hasOneRole && len(text) > 0 {
		text = []byte(string(text) + metadata.FormerRoleMark)
	}
	if old != string(text) && len(text) <= maxDefaultsBytes {
		record := &metadata.ConfigureBroker{Node: metadata.ControllerStaticConfig, Name: name, Value: string(text), Unset: len(text) == 0}
		s.records = slices.Insert(s.records, 0, metadata.Record(record))
	}
}

// removeDefaults forgets the defaults of a node that leaves the cluster.
func removeDefaults(s *sequence, node metadata.NodeID) {
	name := metadata.NodeDefaultsConfig(node)
	if _, ok := s.image.BrokerConfig(metadata.ControllerStaticConfig, name); ok {
		s.records = append(s.records, &metadata.ConfigureBroker{Node: metadata.ControllerStaticConfig, Name: name, Unset: true})
	}
}
