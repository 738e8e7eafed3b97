package controller

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// reportsDiskFull reports whether a heartbeat says that the broker's disk is full
// and the feature level allows recording that.
func reportsDiskFull(m metadata.Image, req *kmsg.BrokerHeartbeatRequest) bool {
	full, _ := wire.GetTag(&req.UnknownTags, wire.TagDiskFull)
	return full != 0 && m.FeatureLevel() >= metadata.LevelCleanup
}

// setDiskFull records that a broker's disk has filled up or has space again.
func (s *sequence) setDiskFull(b *metadata.Broker, full bool) {
	amended := *b
	amended.DiskFull = full
	s.records = append(s.records, &amended)
}
