package membership

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use KnownPeers.
type Acquaintances = KnownPeers

// Deprecated: Use RecordAnnouncement.
func (k *KnownPeers) Met(node metadata.NodeID, address string, now clock.Instant) (changed bool, line *Line) {
	return k.RecordAnnouncement(node, address, now)
}

// Deprecated: Use HandleResponse.
func (m *Member) Answer(seq uint64, resp any, err error, now clock.Instant, out *Out) {
	m.HandleResponse(seq, resp, err, now, out)
}

// Deprecated: Use SetImage.
func (m *Member) Image(image metadata.Image, applied metadata.Offset, now clock.Instant, out *Out) {
	m.SetImage(image, applied, now, out)
}

// Deprecated: Use SetController.
func (m *Member) Leader(node metadata.NodeID, now clock.Instant, out *Out) {
	m.SetController(node, now, out)
}

// Deprecated: Use HasLease.
func (m *Member) Leased(now clock.Instant) bool { return m.HasLease(now) }

// Deprecated: Use SetSoleVoter.
func (m *Member) Lone(soleVoter bool, now clock.Instant, out *Out) {
	m.SetSoleVoter(soleVoter, now, out)
}
