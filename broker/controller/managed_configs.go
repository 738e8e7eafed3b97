package controller

// Some overrides are pawl's own: the state of a restore, the history of backups, the hold of a migration, and what a link has copied to a mirror.
// A client that does not know of them must not remove them.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/metadata"
)

var ownConfigs = []string{
	metadata.HoldConfig, metadata.RestoreIDConfig, metadata.RestorePendingConfig, metadata.LastBackupConfig, metadata.BackupHistoryConfig,
}

// keptConfigs returns the overrides to which a request's changes apply: all, or with replaceAll only pawl's own. mirror
// is nil unless the resource is a link's topic.
func keptConfigs(before []metadata.Config, replaceAll bool, mirror *metadata.Mirror) (kept []metadata.Config) {
	for _, c := range before {
		if !replaceAll || slices.Contains(ownConfigs, c.Name) || mirror.ReadOnly() && !slices.Contains(mirror.Local, c.Name) {
			kept = append(kept, c)
		}
	}
	return kept
}

// checkRestoreChange rejects a change after which an unfinished restore could not continue, or would pass for complete.
func checkRestoreChange(t *metadata.Topic, after []metadata.Config) error {
	oldID, newID := restoreID(t.Configs), restoreID(after)
	source, unfinished := strings.CutSuffix(oldID, backupwire.UnfinishedSuffix)
	next := metadata.Topic{Name: t.Name, Configs: after}
	if !unfinished || !t.Restoring() || next.Restoring() == (newID == oldID) {
		return nil
	}
	return fmt.Errorf("%w: topic %s is only partly restored from %s; repeat pawl backup restore, or to keep just that part, delete %s and %s together",
		metadata.ErrPolicyViolation, t.Name, source, metadata.RestoreIDConfig, metadata.RestorePendingConfig)
}

func restoreID(configs []metadata.Config) string {
	if i, found := slices.BinarySearchFunc(configs, metadata.RestoreIDConfig, compareConfigName); found {
		return configs[i].Value
	}
	return ""
}
