package controller

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// A broker that cannot use the object store can neither upload nor serve old records, so it leads a tiered partition
// only if no other replica can.

func noStoreRecord(n metadata.NodeID, noStore bool) metadata.Record {
	return &metadata.ConfigureBroker{Node: metadata.ControllerStaticConfig, Name: metadata.NoStoreConfig(n), Unset: !noStore}
}

func hasNoStore(image metadata.Image, n metadata.NodeID) bool {
	_, marked := image.BrokerConfig(metadata.ControllerStaticConfig, metadata.NoStoreConfig(n))
	return marked
}

func reportsNoStore(req *kmsg.BrokerHeartbeatRequest) bool {
	noStore, _ := wire.GetTag(&req.UnknownTags, wire.TagNoStore)
	return noStore != 0
}

// updateNoStore records a broker's report, and moves the leaderships that it should not have.
func (s *sequence) updateNoStore(n metadata.NodeID, noStore bool) {
	if noStore != hasNoStore(s.image, n) {
		s.records = append(s.records, noStoreRecord(n, noStore))
	} else if noStore { // by the second report, the other brokers have reported a failure that they share
		for p := range s.image.PartitionsOf(n) {
			if p.Leader == n && s.image.LacksStore(p, n) {
				s.addChange(p, *p, electionOnline)
			}
		}
	}
}
