package metrics

import (
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// writeBackup writes what the cluster's metadata says about backups and restores.
func writeBackup(w *writer, s *telemetry.Sample) {
	w.gauge("pawl_backup_last_timestamp_seconds", "Time of the cut of the last complete backup, or 0 if there is none.").
		writeInt("", s.Config.Int(metadata.LastBackupConfig)/1000)
	restoring := int64(0)
	for t := range s.Image.Topics() {
		restoring += boolToInt(t.Restoring())
	}
	w.gauge("pawl_restoring_topics", "Topics whose restore has not finished.").writeInt("", restoring)
}
