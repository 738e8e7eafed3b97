package backup

// This file tells a cluster's own backups from foreign ones: those of a clone, or of a history that a cold restore has
// undone. All have the same cluster id. See "Histories" in DESIGN.md.

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// maxHistoryKeys bounds the keys that a backup leaves in the cluster. Each prefix needs up to three.
const maxHistoryKeys = 200

// history is what a cluster's metadata says of its backups.
type history struct {
	keys       []string // of manifests and progress objects in any prefix, oldest first
	lastMillis int64    // the time of the last backup
	brokers    []string // their addresses
}

func (c *client) readHistory() (h history, err error) {
	err = c.env.retry(kclient.Retriable, func() error {
		topo, err := c.connect()
		if err != nil {
			return err
		}
		settings, err := c.describeSettings(kmsg.ConfigResourceTypeBroker, []string{""})
		h = history{brokers: topo.brokers}
		h.keys = strings.FieldsFunc(settings[""].value(metadata.BackupHistoryConfig), func(r rune) bool { return r == ',' })
		h.lastMillis, _ = strconv.ParseInt(settings[""].value(metadata.LastBackupConfig), 10, 64) // 0 if it is not set
		return err
	})
	return h, err
}

func (h history) has(key string) bool { return slices.Contains(h.keys, key) }

// includes reports whether a complete backup was taken of this cluster.
func (h history) includes(m *Manifest) bool {
	if len(m.Brokers) > 0 && !slices.ContainsFunc(m.Brokers, func(address string) bool { return slices.Contains(h.brokers, address) }) {
		return false
	}
	if m.Recorded {
		return h.has(manifestPrefix + m.ID)
	}
	return m.TimeMillis <= h.lastMillis
}

// change returns the change that appends or subtracts keys. Unlike setting the list, those operations cannot undo the
// change of a concurrent backup to another prefix.
func (h history) change(op kmsg.IncrementalAlterConfigOp, keys ...string) []settingChange {
	if len(keys) == 0 {
		return nil
	}
	return []settingChange{{Name: metadata.BackupHistoryConfig, Op: op, Value: new(strings.Join(keys, ","))}}
}

// ancestry relates a new backup to the complete ones in its prefix.
type ancestry struct {
	parent  string   // the id of the newest that the cluster's history includes, or empty
	foreign []string // the ids of those that the new backup does not continue, oldest first
	adopted []string // the ids of those that would be foreign without CreateOptions.Adopt
}

func (c *creation) findAncestry() (ancestry, error) {
	parent := &Manifest{}
	for _, o := range slices.Backward(c.earlier) {
		m, err := c.previous, error(nil)
		if m == nil || m.ID != o.id {
			m, err = c.repository.getManifest(o)
		}
		if err != nil && !isUnreadable(err) {
			return ancestry{}, err
		}
		if err == nil && c.history.includes(m) {
			parent = m
			break
		}
	}
	a := ancestry{parent: parent.ID}
	for _, o := range c.earlier {
		ownButUnreadable := (c.previous == nil || o.id > c.previous.ID) && c.history.has(o.Key)
		if o.id > parent.ID && !ownButUnreadable || slices.Contains(parent.Foreign, o.id) {
			a.foreign = append(a.foreign, o.id)
		}
	}
	if c.options.Adopt {
		a.adopted, a.foreign = a.foreign, nil
	}
	return a, nil
}

// continues reports whether base, which is c.previous or a later attempt, was copied from this history's logs.
func (c *creation) continues(base *Manifest) bool {
	if base.Recorded && base.ID > newestID(c.earlier) {
		return c.history.has(progressPrefix + base.ID)
	}
	return c.previous == nil || c.previous.ID == c.ancestry.parent
}

// recordAttempt adds the key of the progress to the cluster's history, and removes this prefix's others but the parent's.
func (c *creation) recordAttempt() error {
	stored := slices.Concat(c.earlier, c.attempts)
	var obsolete []string
	for i, key := range c.history.keys {
		inPrefix := slices.ContainsFunc(stored, func(o manifestObject) bool { return o.id == path.Base(key) })
		if key != manifestPrefix+c.ancestry.parent && (inPrefix || i < len(c.history.keys)-maxHistoryKeys) {
			obsolete = append(obsolete, key)
		}
	}
	if err := c.record(c.history.change(kmsg.IncrementalAlterConfigOpAppend, progressPrefix+c.id)); err != nil {
		return err
	}
	return c.record(c.history.change(kmsg.IncrementalAlterConfigOpSubtract, obsolete...))
}

var errRolledBack = errors.New("the cluster has been rolled back during the backup")

// recordCut adds the key of the manifest before that is stored, so that a killed command leaves no foreign backup.
func (c *creation) recordCut() error {
	now, err := c.client.readHistory()
	if err != nil {
		return err
	}
	if !now.has(progressPrefix + c.id) {
		return cmp.Or(c.checkNotSuperseded(), errRolledBack)
	}
	return c.record(c.history.change(kmsg.IncrementalAlterConfigOpAppend, manifestPrefix+c.id))
}

// recordTime tells the cluster of a complete backup, for its metric and alert.
func (c *creation) recordTime(millis int64) error {
	obsolete := []string{progressPrefix + c.id}
	if c.options.Keep == 1 { // the next backup will not find the parent in this prefix
		obsolete = append(obsolete, manifestPrefix+c.ancestry.parent)
	}
	changes := c.history.change(kmsg.IncrementalAlterConfigOpSubtract, obsolete...)
	return c.record(append(changes, setSetting(metadata.LastBackupConfig, strconv.FormatInt(millis, 10))))
}

func (c *creation) record(changes []settingChange) error {
	if len(changes) == 0 {
		return nil
	}
	connected := true
	return c.env.retry(kclient.Retriable, func() error {
		if !connected {
			if _, err := c.client.connect(); err != nil {
				return err
			}
		}
		connected = false
		const validateOnly = false
		return c.client.admin().AlterConfigs(kmsg.ConfigResourceTypeBroker, "", changes, validateOnly)
	})
}

// describeForeign names some foreign backups in a message.
func describeForeign(ids []string) string {
	return fmt.Sprintf("the prefix has backups of another copy of the cluster, such as a clone or its state before a cold restore (%d, the newest is %s)",
		len(ids), ids[len(ids)-1])
}
