package monitor

import (
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/health"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/telemetry"
)

// incidentMemory is how long an incident that is over remains a notice.
const incidentMemory = 10 * time.Minute

// incident remembers when a counter last rose.
type incident struct {
	count int64
	until time.Duration // uptime
}

// recent takes the counter's current value, and reports whether it has risen within the last memory of
// uptime.
func (i *incident) recent(count int64, uptime, memory time.Duration) bool {
	if count > i.count {
		i.until = uptime + memory
	}
	i.count = count
	return uptime < i.until
}

// localChecks finds the problems that only the node itself can see.
type localChecks struct {
	corruption, unclean, compactionFailure incident
	compactions                            int64
}

func (c *localChecks) run(v *view, host *health.HostReport) []health.Problem {
	problems := append(corruptReplicas(v), divergedReplicas(v)...)
	add := func(kind health.Kind, text, cause, next string) {
		problems = append(problems, health.Problem{Kind: kind, Resource: nodeResource(v.Node), Text: text, Cause: cause, NextStep: next})
	}
	// Report corruption that is already gone, since a repair often ends before the next tick.
	if c.corruption.recent(v.Disk.CorruptionErrors, v.Uptime, incidentMemory) && v.Replicas.Corrupt == 0 {
		add(health.CorruptionRepaired, "a corrupt log was repaired, replaced or deleted", "a checksum did not match",
			"find the file in the node's log, and check the disk")
	}
	if c.unclean.recent(v.Replicas.UncleanElections, v.Uptime, incidentMemory) {
		add(health.UncleanElection, "acknowledged records may have been lost", "the node became leader of a partition without being in sync",
			"find the partition in the event timeline, and tell its users")
	}
	problems = append(problems, lowDisks(v)...)
	if age := v.Transactions.OldestOpen; int64(age/time.Second) > v.rule(health.LongTransaction).Threshold {
		add(health.LongTransaction, fmt.Sprintf("a transaction has blocked read_committed consumers for %v", age.Round(time.Second)),
			"neither its producer nor its coordinator has ended it", "run pawl txn find-hanging")
	}
	if v.Cleaner.Compactions > c.compactions {
		c.compactions, c.compactionFailure.until = v.Cleaner.Compactions, 0
	}
	if c.compactionFailure.recent(v.Cleaner.Failures, v.Uptime, time.Hour) {
		add(health.CompactionFailing, "compacted topics are not being cleaned", "the last compaction pass failed",
			"find the error in the node's log; a pass needs free space for its output")
	}
	const dayMs = 24 * 3600_000
	for _, cert := range host.Certificates {
		left := cert.NotAfter - v.WallMillis
		text := fmt.Sprintf("certificate %s expires in %d days", cert.Name, left/dayMs)
		if left <= 0 {
			text = fmt.Sprintf("certificate %s has expired", cert.Name)
		}
		if left <= 0 || left/dayMs < v.rule(health.CertificateExpiry).Threshold {
			add(health.CertificateExpiry, text, "it has not been renewed", "replace the file; the node reloads it without a restart")
		}
	}
	for _, p := range host.Problems {
		add(p.Kind, p.Text, p.Cause, p.NextStep)
	}
	return problems
}

func lowDisks(v *view) (problems []health.Problem) {
	dirs, percent := v.Dirs, v.rule(health.DiskLow).Threshold
	if len(dirs) <= 1 {
		dirs = []telemetry.Dir{{TotalBytes: v.Disk.TotalBytes, FreeBytes: v.Disk.FreeBytes, SizeBytes: v.Replicas.SizeBytes}}
	}
	for i := range dirs {
		d := &dirs[i]
		if d.FreeBytes*100 >= d.TotalBytes*percent {
			continue
		}
		p := health.Problem{
			Kind: health.DiskLow, Resource: nodeResource(v.Node), LogDir: clipTo(d.Path, maxPathBytes),
			Cause:    fmt.Sprintf("partitions use %d of %d MiB", d.SizeBytes>>20, d.TotalBytes>>20),
			NextStep: "add space, lower a topic's retention, or run pawl cluster rebalance",
		}
		disk := "the disk"
		if p.LogDir != "" {
			disk += " of " + p.LogDir
			p.NextStep = "add space, lower a topic's retention, move replicas to another directory, or run pawl cluster rebalance"
		}
		p.Text = fmt.Sprintf("%d%% of %s is free (%d MiB), below %d%%", d.FreeBytes*100/d.TotalBytes, disk, d.FreeBytes>>20, percent)
		problems = append(problems, p)
	}
	return problems
}

func corruptReplicas(v *view) (problems []health.Problem) {
	for i := range v.Partitions {
		r := &v.Partitions[i]
		if r.Corruption == "" {
			continue
		}
		p := health.Problem{
			Kind: health.Corruption, Resource: health.Resource{Node: new(int32(v.Node)), Topic: r.Topic, Partition: new(r.Index)},
			Text: "the replica is corrupt but still in service", Cause: r.Corruption,
			NextStep: repairAdvice(r, v.Image.FeatureLevel()), AffectsClients: r.Leader,
		}
		state, ok := v.Image.Partition(r.TopicID, r.Index)
		sole := ok && len(state.Replicas) == 1
		if r.Offline {
			p.Text = "the replica is corrupt and offline"
		}
		if sole && r.Offline {
			p.NextStep = "there is no other replica: stop the node and run pawl recover logs on its data directory"
		} else if sole {
			p.NextStep = "there is no other replica: delete the corrupt records with pawl topic trim"
		} else if ok && r.Offline && r.Leader && len(state.ISR)+len(state.ELR) == 1 && v.Image.FeatureLevel() >= metadata.LevelRecovery {
			p.NextStep = fmt.Sprintf("no other replica is known to be complete: to serve the records of one that is intact, "+
				"run pawl cluster elect %s %d --unclean --replica NODE; otherwise %s", r.Topic, r.Index, p.NextStep)
		}
		problems = append(problems, p)
	}
	return problems
}

// repairAdvice says how the repair of a replicated partition is going, and what to do.
func repairAdvice(r *telemetry.Partition, level metadata.FeatureLevel) string {
	switch {
	case level < metadata.LevelRecovery:
		return "check the disk; the node copies the log again once the other replicas are in sync"
	case r.Repair == telemetry.RepairRunning:
		return "check the disk; repair is under way: the node copies the damaged range from another replica"
	case r.Repair == telemetry.RepairRecopying:
		return "check the disk; repair is under way: the node copies the whole log once the leader has verified its own"
	}
	return fmt.Sprintf("no reachable replica has an intact copy: start the other replicas, or give up those records: stop the node of every replica, "+
		"run pawl recover logs --last-copy on each, start them, and run pawl cluster elect %s %d --unclean", r.Topic, r.Index)
}
