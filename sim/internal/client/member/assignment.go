package member

// Assignment is what a member believes it owns, with the identity that fences its commits.
type Assignment struct {
	MemberID   string
	Generation int32
	Partitions []int32

	revocations int // the member's count of revocations when this was taken
}

// Confirmed returns the last confirmed assignment. It is empty while the member rejoins.
func (m *Member) Confirmed() Assignment {
	if m.state != memberStable && m.state != memberNotRejoining {
		return Assignment{}
	}
	return Assignment{m.identity.ID, m.confirmed.Generation, m.owned, m.revocations}
}

// ReleasedWithinEpoch reports whether the member may have revoked a partition since it had
// assignment a, without getting a new generation. Only the KIP-848 protocol allows that.
func (m *Member) ReleasedWithinEpoch(a Assignment) bool {
	return (m.cfg.Consumer || m.cfg.Mixed) && m.revocations != a.revocations
}
