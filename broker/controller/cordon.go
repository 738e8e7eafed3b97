package controller

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

const maxDirsReportBytes = 32 << 10

// recordDirs stores the static cordon and the log.dirs in a registration or heartbeat, if they have changed. The record
// goes first in the sequence, so that the node is never registered without its cordon.
func recordDirs(s *sequence, node metadata.NodeID, tags *kmsg.Tags) {
	report, _ := wire.GetTagBytes(tags, wire.TagCordoned)
	name := metadata.NodeDirsConfig(node)
	old, _ := s.image.BrokerConfig(metadata.ControllerStaticConfig, name)
	if old != string(report) && len(report) <= maxDirsReportBytes {
		s.prepend(&metadata.ConfigureBroker{
			Node: metadata.ControllerStaticConfig, Name: name, Value: string(report), Unset: len(report) == 0,
		})
	}
}

// liftStaticCordon completes pawl cluster uncordon, which has deleted the dynamic cordon, by overriding a static one.
func (d *draft) liftStaticCordon(entry *kmsg.IncrementalAlterConfigsRequestResource) error {
	_, asked := wire.GetTag(&entry.UnknownTags, wire.TagCordoned)
	if !asked || entry.ResourceType != kmsg.ConfigResourceTypeBroker || entry.ResourceName == "" {
		return nil
	}
	id, _ := strconv.Atoi(entry.ResourceName) // alterBroker has validated it
	if value, _ := d.image.Cordon(metadata.NodeID(id)); value == "" {
		return nil
	}
	return d.add(&metadata.ConfigureBroker{Node: metadata.NodeID(id), Name: metadata.CordonConfig})
}
