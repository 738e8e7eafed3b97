package cluster

// This file makes single attempts at background work fail, for Cluster.FailsAttempt. The disk or the object store has an
// ordinary fault for just that attempt, so the production code sees real errors and leaves real remains.

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// failingAttempt returns a random stream if an attempt at some work is to fail, and otherwise nil.
func (m *Machine) failingAttempt(work any) *rand.Rand {
	if m.cluster.FailsAttempt == nil {
		return nil
	}
	return m.cluster.FailsAttempt(m, fmt.Sprintf("%T", work))
}

// isBackground reports whether the node itself must repeat a job that fails.
func (m *Machine) isBackground(j job.Job) bool {
	switch j := j.(type) {
	case job.Append:
		topic, ok := m.Node.Image().TopicByID(j.Log.Topic)
		return !j.Fetched && (ok && metadata.IsInternal(topic.Name) || slices.ContainsFunc(j.Batches, record.Batch.Control))
	case job.BeginCheckpoint, job.Roll, job.RaiseStart, job.Swap, job.Split, job.Load, job.SetAside:
		return true
	}
	return j.Queue() == job.Background
}

// attemptJobs calls run, which runs jobs on a disk. If they are to fail, the disk is full from one of their first writes
// on, or cannot be read by a coordinator's load.
func (m *Machine) attemptJobs(dir job.Dir, jobs []job.Job, run func()) {
	if m.cluster.FailsAttempt == nil {
		run()
		return
	}
	var rng *rand.Rand
	if i := slices.IndexFunc(jobs, m.isBackground); i >= 0 {
		rng = m.failingAttempt(jobs[i])
	}
	disk := m.DiskAt(dir)
	switch _, unlimited := disk.Space(); {
	case rng == nil:
	case jobs[0].Queue() == job.Reads:
		if !m.cluster.Config.AltersFiles() { // in such a run, only one node may take a log for corrupt
			disk.FailRead(1)
			defer disk.FailRead(0)
		}
	case unlimited != nil:
		m.DiskWasFull = true
		disk.FillAt(1 + rng.Int64N(2))
		defer disk.FillAt(0)
		defer disk.SetCapacity(-1)
	}
	run()
}

// attemptTask runs a task on the object store. If it is to fail, half of its requests do, or its downloads are corrupt.
func (m *Machine) attemptTask(id objstore.TaskID, task objstore.Task) objstore.Result {
	store := m.cluster.Objects
	if rng := m.failingAttempt(task); rng != nil {
		before := store.Faults
		defer func() { store.Faults = before }()
		store.Faults.FailPercent, store.Faults.FlipPercent = 50*rng.IntN(2), 100
		store.Faults.LostResponsePercent = 50
	}
	return objstore.Run(store, id, task)
}
