package swarm

import "slices"

// Plain returns the simplest configuration: one node, one reader, as little randomness as
// possible, and limits that are never reached. Plans store only their differences from it,
// so a change here changes every saved plan.
func Plain() Config {
	return Config{
		DurationMillis: 1000, Nodes: 1, Voters: 1, Replication: 1, MinISR: 1, LagMillis: 30_000, SessionMillis: 9000, RebalanceSeconds: 300,
		Readers: 1, ExpiryMillis: 600_000, MemberSessionMillis: 1000, MemberRebalanceMillis: 1000, OperateMillis: 500, LossyReplicas: 2,
		Sessions: 1, Partitions: 1, Acks: -1, MaxBatch: 1, MaxRecord: 100, ReadBytes: 64 << 10, ThinkMicros: 1000, PatienceMillis: 1000,
		SegmentBytes: 1 << 20, LargeAppend: 128 << 10, JournalFileBytes: 128 << 10, IndexIntervalBytes: 4 << 10,
		CheckpointBytes: 1 << 20, FreeMillis: 60_000, SnapshotEntries: 10_000, NetMicros: 20, DiskMicros: 1,
		params: defaultParams(),
	}
}

// DifferingSettings returns the names of the settings in which c differs from other.
func (c Config) DifferingSettings(other Config) []string {
	var names []string
	otherFields := other.fields()
	for i, f := range c.fields() {
		if *f.value != *otherFields[i].value {
			names = append(names, f.name)
		}
	}
	return names
}

// WithSettingsFrom returns c with the named settings copied from other.
func (c Config) WithSettingsFrom(other Config, names []string) Config {
	otherFields := other.fields()
	for i, f := range c.fields() {
		if slices.Contains(names, f.name) {
			*f.value = *otherFields[i].value
		}
	}
	return c
}
