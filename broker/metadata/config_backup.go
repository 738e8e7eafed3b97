package metadata

import "strings"

// The settings that pawl backup writes.
const (
	// RestoreIDConfig is the topic setting that names the backup from which a topic is restored.
	RestoreIDConfig = "pawl.restore.id"
	// RestorePendingConfig is the topic setting that is true until the restore has finished.
	RestorePendingConfig = "pawl.restore.pending"
	// LastBackupConfig is the broker setting with the time of the last backup.
	LastBackupConfig = "pawl.backup.last.time.ms"
	// BackupHistoryConfig is the broker setting that lists the latest backups of the cluster.
	BackupHistoryConfig = "pawl.backup.history"
)

// Restoring reports whether a restore of the topic is unfinished.
func (t *Topic) Restoring() bool {
	for _, c := range t.Configs {
		if c.Name == RestorePendingConfig {
			return strings.EqualFold(strings.TrimSpace(c.Value), "true") && !IsInternal(t.Name)
		}
	}
	return false
}

// suspendCleanup turns off retention and compaction during a restore. DeleteRecords stays allowed, since it sets the
// restored log start offset.
func (c *TopicConfig) suspendCleanup() {
	c.Restoring = true
	c.Compact, c.Delete = false, true
	c.RetentionBytes, c.RetentionMillis = -1, -1
}
