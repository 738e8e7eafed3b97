package monitor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/internal/advice"
)

// oldBackup reports that the last backup is too old. A cluster that was never backed up has no such problem.
func oldBackup(v *view) []health.Problem {
	const minuteMillis = 60_000
	ageMinutes := (v.WallMillis - v.lastBackupMillis) / minuteMillis
	if v.lastBackupMillis == 0 || ageMinutes < v.rule(health.BackupOld).Threshold {
		return nil
	}
	return []health.Problem{advised(health.Problem{
		Kind:  health.BackupOld,
		Text:  fmt.Sprintf("the last backup is %v old", time.Duration(ageMinutes)*time.Minute),
		Cause: "pawl backup create has failed since, or has not been run",
	}, advice.New("check the job that runs `pawl backup create`"))}
}

// unfinishedRestore reports the topics that are being restored, as one problem.
func unfinishedRestore(v *view) []health.Problem {
	var names []string
	next := advice.New("if it has stopped, repeat `pawl backup restore`, or delete the topic")
	for t := range v.Image.Topics() {
		if !t.Restoring() {
			continue
		}
		if names = append(names, t.Name); len(names) == 1 && isRenamedRestore(t) {
			next = advice.New("no restore continues a topic under another name: delete it, or keep the part that it has with "+
				"`pawl topic config %s --delete %s --delete %s`", t.Name, metadata.RestoreIDConfig, metadata.RestorePendingConfig)
		}
	}
	if len(names) == 0 {
		return nil
	}
	text := fmt.Sprintf("topic %s rejects producers until it is restored", names[0])
	if len(names) > 1 {
		text += fmt.Sprintf(" (and %d more)", len(names)-1)
	}
	return []health.Problem{advised(health.Problem{
		Kind:           health.RestoreUnfinished,
		Text:           text,
		Cause:          "pawl backup restore is running, or has stopped before its end",
		AffectsClients: true,
	}, next)}
}

// isRenamedRestore reports whether no prefix turns the name that a topic has in its backup into its present one.
func isRenamedRestore(t *metadata.Topic) bool {
	return slices.ContainsFunc(t.Configs, func(c metadata.Config) bool {
		parts := strings.Split(c.Value, "/") // the backup, the topic and the state
		return c.Name == metadata.RestoreIDConfig && len(parts) > 1 && !strings.HasSuffix(t.Name, parts[1])
	})
}
