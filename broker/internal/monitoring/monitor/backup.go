package monitor

import (
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/health"
)

// oldBackup reports that the last backup is too old. A cluster that was never backed up has no such problem.
func oldBackup(v *view) []health.Problem {
	const minuteMillis = 60_000
	ageMinutes := (v.WallMillis - v.lastBackupMillis) / minuteMillis
	if v.lastBackupMillis == 0 || ageMinutes < v.rule(health.BackupOld).Threshold {
		return nil
	}
	return []health.Problem{{
		Kind:     health.BackupOld,
		Text:     fmt.Sprintf("the last backup is %v old", time.Duration(ageMinutes)*time.Minute),
		Cause:    "pawl backup create has failed since, or has not been run",
		NextStep: "check the job that runs pawl backup create",
	}}
}
