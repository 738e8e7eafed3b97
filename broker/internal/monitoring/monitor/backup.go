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

// unfinishedRestore reports the topics that are being restored, as one problem.
func unfinishedRestore(v *view) []health.Problem {
	var names []string
	for t := range v.Image.Topics() {
		if t.Restoring() {
			names = append(names, t.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	text := fmt.Sprintf("topic %s rejects producers until it is restored", names[0])
	if len(names) > 1 {
		text += fmt.Sprintf(" (and %d more)", len(names)-1)
	}
	return []health.Problem{{
		Kind:           health.RestoreUnfinished,
		Text:           text,
		Cause:          "pawl backup restore is running, or has stopped before its end",
		NextStep:       "if it has stopped, repeat pawl backup restore, or delete the topic",
		AffectsClients: true,
	}}
}
