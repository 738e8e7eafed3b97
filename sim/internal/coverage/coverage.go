// Package coverage names the situations that a run passes through while faults can occur: the coverage points
// that nodes reach, and the changes of state after which a fault is most likely to expose a bug.
package coverage

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

// Situation is one occurrence of a coverage point or of a change of state.
type Situation struct {
	Name    string // without ids, offsets or times
	IsPoint bool   // Name is a coverage point
	Machine *cluster.Machine
	Log     storage.LogID // the partition concerned, or zero
}

type observer struct {
	cluster.NopObserver
	cluster *cluster.Cluster
	notify  func(Situation)
	image   metadata.Image // the newest seen
	term    quorum.Term    // of the latest controller
}

// Attach calls notify for each situation from now on. notify may run within a node's step, so it must not change
// the cluster.
func Attach(c *cluster.Cluster, notify func(Situation)) {
	o := &observer{cluster: c, notify: notify, image: c.Check.Newest()}
	if m := c.Controller(); m != nil {
		o.term = m.Node.Quorum().Leader().Term
	}
	c.Observers = append(c.Observers, o)
	c.OnReached = append(c.OnReached, func(point string) { o.report(Situation{Name: point, IsPoint: true, Machine: c.Running}) })
}

func (o *observer) report(s Situation) {
	if o.cluster.FaultsActive && s.Name != "" && s.Machine != nil {
		o.notify(s)
	}
}

// Stepped implements cluster.Observer.
func (o *observer) Stepped(m *cluster.Machine, ev broker.Event) {
	s := Situation{Machine: m}
	switch ev := ev.(type) {
	case broker.JobDone:
		s.Name, s.Log = describeJob(&ev.Result)
	case broker.Request:
		s.Name = describeRequest(kmsg.Key(ev.Body.Key()))
	case broker.ObjectDone:
		s.Name = "an object transfer"
	case broker.Shutdown:
		s.Name = "a shutdown"
	}
	if q := m.Node.Quorum(); q != nil && q.Leading() && q.Leader().Term > o.term {
		o.term = q.Leader().Term
		s.Name = "a new controller"
	}
	o.report(s)
}

// describeJob names the change that a disk job has made or prepared, or returns "".
func describeJob(r *job.Result) (name string, log storage.LogID) {
	switch j := r.Job.(type) {
	case job.Append:
		if beginsSegment(j, r.View) {
			return "a segment roll", j.Log
		}
		return "an append", j.Log
	case job.Truncate:
		return "a truncation", j.Log
	case job.RaiseStart:
		return "a new log start", j.Log
	case job.Compact:
		return "a compaction", log
	case job.Swap:
		return "a compaction swap", j.Log
	case job.Load:
		return "a coordinator load", log
	case job.CopyIn:
		return "a move between disks", j.Log
	case job.Delete:
		return "a log deletion", j.Log
	case job.BeginCheckpoint, job.FinishCheckpoint:
		return "a checkpoint", log
	case job.Recover:
		return "a recovery", log
	}
	return "", log
}

// beginsSegment reports whether the last segment holds only appended batches.
func beginsSegment(j job.Append, after storage.View) (begins bool) {
	var appendedBytes int64
	for _, batch := range j.Batches {
		appendedBytes += int64(len(batch))
	}
	for segment := range after.Segments() {
		begins = segment.Bytes <= appendedBytes
	}
	return begins
}

// describeRequest names the change that a request begins, or returns "".
func describeRequest(api kmsg.Key) string {
	switch api {
	case kmsg.EndTxn:
		return "a transaction prepare"
	case kmsg.JoinGroup, kmsg.SyncGroup, kmsg.LeaveGroup:
		return "a rebalance"
	case kmsg.WriteTxnMarkers, kmsg.InitProducerID, kmsg.OffsetCommit, kmsg.TxnOffsetCommit, kmsg.ShareAcknowledge,
		kmsg.AlterPartition, kmsg.BrokerRegistration, kmsg.AddRaftVoter, kmsg.RemoveRaftVoter,
		kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.IncrementalAlterConfigs:
		return api.Name()
	}
	return ""
}

// ImageChanged implements cluster.Observer.
func (o *observer) ImageChanged(*cluster.Machine) {
	before, after := o.image, o.cluster.Check.Newest()
	o.image = after
	if after.Offset() == before.Offset() || !o.cluster.FaultsActive {
		return
	}
	for t := range after.Topics() {
		for p := range after.Partitions(t.ID) {
			if old, existed := before.Partition(t.ID, p.Index); existed && p.Leader != metadata.NoNode {
				log := storage.LogID{Topic: t.ID, Partition: p.Index}
				o.report(Situation{Name: describeChange(old, p), Machine: o.cluster.Machine(p.Leader), Log: log})
			}
		}
	}
}

// describeChange names the change of a partition, or returns "".
func describeChange(old, p *metadata.Partition) string {
	switch {
	case p.Leader != old.Leader:
		return "a new leader"
	case !slices.Equal(p.Replicas, old.Replicas):
		return "a reassignment"
	case len(p.ELR) > len(old.ELR):
		return "an ISR below the minimum"
	case len(p.ISR) != len(old.ISR):
		return "an ISR change"
	}
	return ""
}
