package broker

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/pawlbroker/pawl/broker/internal/disk/logdir"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

// openDirs creates the node's directories and submits their recovery.
func (n *Node) openDirs() {
	cfg := &n.cfg
	n.dirs = []*logdir.Dir{logdir.New(logdir.Config{
		Path: cfg.DataDir, CheckpointBytes: cfg.CheckpointBytes,
		MinStall: 2 * cfg.millis("pawl.session.min.timeout.ms"), MaxStall: cfg.millis("broker.session.timeout.ms"),
	}, logdir.Env{Submit: n.env.Disk.Submit, Now: n.env.Clock.Now, Log: n.log})}
	n.table.SetDirs(n.dirs)
	n.table.SetFileDeleteDelay(cfg.Broker)
	n.dirs[0].Submit(job.Recover{Now: n.env.Clock.Wall(), Salvage: n.env.Peers != nil, ReplaceCorruptQuorum: cfg.hasOtherVoters()})
}

// submit hands the table's jobs to their directories. A follower alternates appends and log
// start changes; moving the latter behind the appends lets each kind share a sync.
func (n *Node) submit(jobs []job.Job) {
	var raises []job.Job
	submitRaises := func() {
		for _, j := range raises {
			dir, j := job.Unwrap(j)
			n.dirs[dir].Submit(j)
		}
		raises = raises[:0]
	}
	for _, addressed := range jobs {
		dir, j := job.Unwrap(addressed)
		switch j.(type) {
		case job.RaiseStart:
			raises = append(raises, addressed)
			continue
		case job.Append:
		default:
			submitRaises()
		}
		n.dirs[dir].Submit(j)
	}
	submitRaises()
}

// jobDone passes a job's result to its directory and to the component that submitted the job. An
// error that leaves the state of the disk unknown stops the node: a failed sync is never retried.
func (n *Node) jobDone(res job.Result) {
	if n.dirs[res.Dir].Done(&res); res.Fatal() {
		n.stop(fmt.Errorf("disk: %v: %w", res.Job, adviseMetadataLoss(n.adviseSalvage(res))))
		return
	}
	switch j := res.Job.(type) {
	case job.Recover:
		n.recover(res.Recovered)
	case job.Load:
		n.cluster.coordinators.loadDone(res)
	case job.SaveQuorum:
		if !n.leftQuorum(j, res.Err) {
			n.quorumSaved(res.Err)
		}
	case job.Close:
		if res.Err != nil {
			n.log(slog.LevelWarn, "no space for the clean-shutdown marker; the next start replays the journal")
		}
		n.stop(nil)
	case job.Space:
		n.table.Done(res, n.moment(), &n.out)
		n.cluster.member.DiskFull(n.table.Disk().Full, n.env.Clock.Now(), &n.cluster.memberOut)
	default:
		n.table.Done(res, n.moment(), &n.out)
	}
}

// beginCheckpoints begins the checkpoints that are due.
func (n *Node) beginCheckpoints() {
	for _, d := range n.dirs {
		if d.CheckpointDue() {
			d.BeginCheckpoint(n.Image().FeatureLevel(), n.moment())
		}
	}
}

// observeLevel passes the feature level to the directories.
func (n *Node) observeLevel() {
	for _, d := range n.dirs {
		d.ObserveLevel(n.Image().FeatureLevel())
	}
}

// diskStalled reports whether writes to some directory have stopped completing.
func (n *Node) diskStalled() bool { return slices.ContainsFunc(n.dirs, (*logdir.Dir).Stalled) }

// recover handles the result of job.Recover and enters the joining phase.
func (n *Node) recover(rec *storage.Recovered) {
	for i := range rec.Logs {
		n.recovered[rec.Logs[i].ID] = &rec.Logs[i]
	}
	n.logSalvage(rec)
	n.log(slog.LevelInfo, "recovered", slog.Int("logs", len(rec.Logs)), slog.Bool("clean", rec.Clean),
		slog.Int64("replayed_bytes", rec.Bytes), slog.Int64("replayed_groups", rec.Groups))
	n.phase = joining
	n.restoreCluster(rec)
	if rec.Groups > 0 { // the replayed commit groups may have deleted segments
		n.dirs[0].Replayed()
	}
}
