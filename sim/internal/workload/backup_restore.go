package workload

import (
	"errors"
	"maps"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup"
	"github.com/pawlbroker/pawl/internal/objstore/simstore"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/backups"
	"github.com/pawlbroker/pawl/sim/internal/checker/liveness"
	"github.com/pawlbroker/pawl/sim/internal/client/coroutine"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/driver"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage/record"
)

// maxRestoreKills bounds how often the command and the nodes are killed during a restore.
const maxRestoreKills = 3

// tierInterval is how often a restored cluster looks for records to upload.
const tierInterval = 100 * time.Millisecond

// restoreTarget is a new cluster with a kernel and a replication checker of its own. The run's cluster stands still
// meanwhile.
type restoreTarget struct {
	*cluster.Cluster
	workload *backupWorkload
	conns    *kafka.Cluster
	kills    int // of the command and of nodes so far
}

// restore restores a backup into a new cluster of any size, and compares what that then serves with the backup.
func (w *backupWorkload) restore(id string, rng *rand.Rand) {
	t := w.newRestoreTarget(rng)
	w.clock = t.Kernel // the store with the backups now follows the new cluster's time
	w.setStoreFaults(int(w.set.Config.Backup.StoreFaultPercent))
	err := t.restore(id, rng)
	// To learn what the new cluster serves, back it up into a second store. The checker compares the two backups.
	readBack := simstore.New(rng, func() time.Duration { return 0 })
	if err == nil {
		t.RunFor(3 * tierInterval)
		err = t.run(readBack, func(p *backupProcess) error {
			_, err := backup.Create(p.env(), backup.DefaultCreateOptions())
			return err
		})
	}
	switch v := t.Check.First(); {
	case v != nil:
		w.set.Check.Violate(v.Check, "in the restored cluster: %s", v.Text)
	case err != nil:
		w.violate(backups.CheckSucceeds, "backup %s cannot be restored: %v", id, err)
	default:
		w.checker.CheckRestored(w.inspection(w.store), id, w.inspection(readBack))
		w.set.Count("backup: restored")
	}
}

func (w *backupWorkload) newRestoreTarget(rng *rand.Rand) *restoreTarget {
	cfg := swarm.Plain()
	cfg.Nodes = []int64{1, 1, 2, 3}[rng.IntN(4)]
	cfg.Voters, cfg.Replication, cfg.MinISR = cfg.Nodes, cfg.Nodes, min(cfg.Nodes, 2)
	cfg.NetMicros, cfg.DiskMicros = 200, 500
	t := &restoreTarget{Cluster: w.set.NewSeparate("a cluster that is restored from a backup", rng.Uint64(), cfg), workload: w}
	t.Settings = append(t.Settings, cluster.Setting("share.coordinator.state.topic.num.partitions", 2))
	if cfg.Nodes == 1 {
		t.Settings = append(t.Settings, cluster.Setting("offsets.topic.num.partitions", cluster.OffsetsPartitions))
	}
	if w.set.Config.Tiering.Percent > 0 {
		t.addObjectStore()
	}
	t.conns = driver.Connect(t.Cluster, backupConnections, cluster.ClientHost(0), liveness.ClientTimeout)
	t.conns.UseNewestVersions()
	t.conns.DisableChecks()
	return t
}

func (t *restoreTarget) addObjectStore() {
	t.AddObjectStore().MaxLatency = time.Millisecond
	t.Check.Host.FollowersSkipUploaded = t.Config.Tiering.FullCopies == 0
	t.Settings = append(t.Settings, cluster.Setting("remote.log.manager.task.interval.ms", tierInterval.Milliseconds()))
}

// restore runs the command until it succeeds. It may kill the command or a node at a request.
func (t *restoreTarget) restore(id string, rng *rand.Rand) error {
	t.Boot()
	if !t.RunUntil(cluster.HealLimit, t.AllServing) {
		return errors.New("the new cluster does not form")
	}
	options := t.drawRestoreOptions(id, rng)
	for {
		err := t.run(t.workload.store, func(p *backupProcess) error {
			p.OnRequest = func(req kmsg.Request) {
				t.announceDeletion(req)
				t.maybeKill(p, rng)
			}
			plan, err := backup.PlanRestore(p.env(), options)
			if err != nil {
				return err
			}
			return plan.Apply()
		})
		if !errors.Is(err, coroutine.ErrKilled) {
			return err
		}
		t.RunUntil(cluster.HealLimit, t.AllServing)
	}
}

func (t *restoreTarget) drawRestoreOptions(id string, rng *rand.Rand) backup.RestoreOptions {
	options := backup.DefaultRestoreOptions()
	options.ID = id
	options.RequestBytes = []int{1000, 16 << 10, 1 << 20}[rng.IntN(3)]
	// The topics must keep every record until they are read back.
	options.Settings = backup.Settings{
		"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1", "remote.storage.enable": "false",
		"unclean.leader.election.enable": "false", "pawl.flush": "fsync",
	}
	if t.Objects != nil { // all topics are tiered, and keep no local records
		maps.Copy(options.Settings, backup.Settings{
			"remote.storage.enable": "true", "remote.log.copy.disable": "false", "local.retention.ms": "0", "local.retention.bytes": "0",
			"remote.copy.lag.ms": "0", "remote.copy.lag.bytes": "0",
		})
	}
	return options
}

// maybeKill is called at each request, and may kill the command or a random node. It does so rarely, so that the
// kills spread over the steps of the restore.
func (t *restoreTarget) maybeKill(p *backupProcess, rng *rand.Rand) {
	killPercent := int(t.workload.set.Config.Backup.KillPercent)
	if t.kills == maxRestoreKills || !kernel.Percent(rng, killPercent) || rng.IntN(10) > 0 {
		return
	}
	t.kills++
	if rng.IntN(2) == 0 {
		p.KillAfter(kernel.Between(rng, 0, 2*time.Millisecond))
	} else {
		t.Machines[rng.IntN(len(t.Machines))].Kill()
	}
}

// announceDeletion tells the checker that a client raises a log start offset.
func (t *restoreTarget) announceDeletion(req kmsg.Request) {
	if r, ok := req.(*kmsg.DeleteRecordsRequest); ok {
		p := r.Topics[0].Partitions[0]
		t.Check.Deleting(history.Partition{Topic: r.Topics[0].Topic, Index: p.Partition}, record.Offset(p.Offset))
	}
}

// run runs a command to its end.
func (t *restoreTarget) run(store *simstore.Store, command func(*backupProcess) error) error {
	p := newBackupProcess(t.Cluster, t.conns, store)
	defer p.Close()
	var err error
	p.Go(func() { err = command(p) })
	if !t.RunUntil(time.Hour, p.Done) {
		return errors.New("the command does not finish")
	}
	return err
}
