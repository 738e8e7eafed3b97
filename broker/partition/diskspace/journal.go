package diskspace

// A Journal is the space of the volume pawl.journal.dir, as last measured. While that volume is full, so is every data
// directory. It never makes space low, because deleting records frees nothing there.
type Journal struct {
	Total, Free int64 // Total is 0 if it is unknown, or the journal is in the data directory
	Reserve     int64
	Full        bool
}

// Journal returns the space of the journal volume.
func (m *Monitor) Journal() Journal { return m.journal }

// JournalMeasured takes a measurement of the journal volume. Its reserve is at most a tenth, since the configured one is
// meant for a larger disk.
func (m *Monitor) JournalMeasured(total, free int64) {
	reserve := m.configuredReserve
	if reserve < 0 {
		reserve = maxDefaultReserve
	}
	reserve = min(reserve, total/10)
	m.journal = Journal{Total: total, Free: free, Reserve: reserve, Full: isFull(total, free, reserve, m.journal.Full)}
}
