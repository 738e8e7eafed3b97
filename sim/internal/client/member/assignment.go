package member

// Assignment is what a member believes it owns, with the identity that fences its commits.
type Assignment struct {
	MemberID   string
	Generation int32
	Partitions []int32

	revocations int // the member's count of revocations when this was taken
}

// ConfirmedAssignment returns the last confirmed assignment. It is empty while the member rejoins.
func (m *Member) ConfirmedAssignment() Assignment {
	if m.state != memberStable && m.state != memberNotRejoining {
		return Assignment{}
	}
	return Assignment{MemberID: m.identity.ID, Generation: m.confirmed.Generation, Partitions: m.owned, revocations: m.revocations}
}

// RevokedWithinEpoch reports whether the member may have revoked a partition since it had
// assignment a, without getting a new generation. Only the KIP-848 protocol allows that.
func (m *Member) RevokedWithinEpoch(a Assignment) bool {
	return (m.cfg.ConsumerProtocol || m.cfg.MixedProtocols) && m.revocations != a.revocations
}
