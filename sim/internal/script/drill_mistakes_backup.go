package script

// This file has the mistakes that involve pawl backup.

import (
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/backup"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/sim/internal/checker/backups"
	"github.com/pawlbroker/pawl/sim/internal/checker/lastcopy"
	"github.com/pawlbroker/pawl/storage/record"
)

// restoreCluster restores all nodes between two backups. The adopted objects may end within a transaction.
func restoreCluster(d *drill) {
	disks, before := d.coldCopy(), d.newestBackup()
	d.backUpOpen = d.oneIn(2)
	d.produce()
	if d.backUpOpen = false; d.newestBackup() == before {
		d.backUp()
	}
	undone := d.newestBackup()
	d.rollBack(disks, len(d.Machines))
	followAdvice(d)
	for range d.rng.IntN(3) { // compaction may pass the end of that backup
		d.produce()
	}
	d.backUp()
	d.checkKept(undone)
}

// mistypeRetention expires a topic by mistake, and brings it back from a cold backup. Backups run all along.
func mistypeRetention(d *drill) {
	disks := d.coldCopy()
	name := pick(d.rng, plain, tiered)
	d.checker.Check(d.copies())
	expired := d.checker.Protected(name, func(lastcopy.ID) bool { return true })
	d.checker.Release(name, func(lastcopy.ID) bool { return true })
	d.expire(name)
	d.RunFor(sweepInterval)
	d.backUp()

	d.restoreDisks(disks, d.Machines)
	for _, id := range expired {
		d.checker.Acknowledged(id)
	}
	d.checker.Destroyed(d.copies()) // those that were only in the store
	d.start(d.Machines...)
	followAdvice(d)
	d.produce()
	d.backUp()
}

// backUpWipedCluster lets an empty cluster with the same id back up to the real one's prefix. When that is rejected,
// the operator uses another prefix once, as the error advises, and the schedule tries again.
func backUpWipedCluster(d *drill) {
	d.backUp()
	d.elsewhere(1, d.store, func(wiped *site) {
		wiped.start(wiped.Machines...)
		for _, store := range []objstore.Store{d.backups, d.newStore(), d.backups} {
			if wiped.createBackup(store) != nil {
				d.note("its backup is rejected")
			}
		}
	})
	d.checkBackups()
}

// archiveBackups archives the records that the next backup would share with the last.
func archiveBackups(d *drill) {
	d.backUp()
	for _, key := range d.backups.Keys() {
		d.backups.Archived[key] = !strings.HasPrefix(key, objstore.BackupPrefix)
	}
	d.produce()
	d.backUp()
}

func (d *drill) backUp() {
	d.note("a backup runs")
	d.mustSucceed("create", d.createBackup(d.backups))
	d.checkBackups()
}

func (d *drill) newestBackup() (id string) {
	if m, err := backup.Load(d.backupEnv(d.backups), ""); err == nil {
		id = m.ID
	}
	return id
}

func (d *drill) checkKept(id string) {
	if results, err := backup.Verify(d.backupEnv(d.backups), id); !d.Ended() && (err != nil || len(results[0].Problems) > 0) {
		d.Check.Violate(backups.CheckKept, "the backup of another history is not kept: %v %v", results, err)
	}
}

// checkBackups requires the newest backup to have every protected record that the cluster serves, and no aborted one.
func (d *drill) checkBackups() {
	env, saved := d.backupEnv(d.backups), lastcopy.Copies{}
	manifest, err := backup.Load(env, "")
	for i := 0; err == nil && i < len(manifest.Topics); i++ {
		p := &manifest.Topics[i].Partitions[0]
		err = backup.EachCommitted(env, p, p.Start, func(b record.Batch) error {
			saved.Scan("the backup", b)
			return nil
		})
	}
	if err != nil {
		d.Check.Violate(backups.CheckKept, "the newest backup cannot be read: %v", err)
	}
	for _, t := range d.topics {
		if i := slices.IndexFunc(t.aborted, saved.Has); i >= 0 {
			d.Check.Violate(backups.CheckRecords, "the newest backup has an aborted record: %v of topic %s", t.aborted[i], t.name)
		}
		served, _ := d.consume(t.name) // followAdvice checks errors
		if ids := d.checker.Protected(t.name, func(id lastcopy.ID) bool { return served.Has(id) && !saved.Has(id) }); len(ids) > 0 {
			d.Check.Violate(backups.CheckRecords, "the newest backup lacks records: %v of topic %s", ids, t.name)
		}
	}
}

// createBackup runs pawl backup create --keep 1.
func (s *site) createBackup(store objstore.Store) error {
	options := backup.DefaultCreateOptions()
	options.Keep, options.ChunkBytes, options.Nonce = 1, 500, uint32(s.Kernel.Now())
	_, err := backup.Create(s.backupEnv(store), options)
	return err
}

func (s *site) mustSucceed(command string, err error) {
	if err != nil {
		s.Check.Violate(backups.CheckSucceeds, "%s fails: %v", command, err)
	}
}

func (s *site) backupEnv(store objstore.Store) *backup.Env {
	return &backup.Env{Runtime: s.client.Runtime, Cluster: s, Store: store, RetryFor: startLimit, Progress: func(backup.Progress) {}, Warn: func(string) {}}
}
