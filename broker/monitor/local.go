package monitor

import (
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/internal/advice"
)

// incidentReportPeriod is how long a one-time event, such as an unclean election, is still reported.
const incidentReportPeriod = 10 * time.Minute

// counterWatch remembers when a counter last rose.
type counterWatch struct {
	count int64
	// reportUntil is the uptime until which the last rise of count is reported.
	reportUntil time.Duration
}

// update records the counter's current value, and reports whether it has risen within period before uptime.
func (w *counterWatch) update(count int64, uptime, period time.Duration) bool {
	if count > w.count {
		w.reportUntil = uptime + period
	}
	w.count = count
	return uptime < w.reportUntil
}

// localChecks finds the problems that only the node itself can see.
type localChecks struct {
	corruption, unclean, compactionFailure, evictions counterWatch
	// compactions is the number of successful compaction passes as of the last run.
	compactions int64
}

// run returns the node's local problems. v is the node's current state, and host has what only the process
// around the deterministic core knows, such as its certificates.
func (c *localChecks) run(v *view, host *health.HostReport) []health.Problem {
	problems := slices.Concat(corruptReplicas(v), divergedReplicas(v), blockedDeadLetters(v), failingStore(v), failingRemoteLogs(v), otherHistories(v))
	add := func(kind health.Kind, text, cause, nextStep string) {
		problems = append(problems, localProblem(v, kind, text, cause, nextStep))
	}
	// Report corruption that is already gone, since a repair often ends before the next tick.
	recentCorruption := c.corruption.update(v.Disk.CorruptionErrors, v.Uptime, incidentReportPeriod)
	if recentCorruption && v.Replicas.Corrupt == 0 {
		add(health.CorruptionRepaired, "a corrupt log was repaired, replaced or deleted", "a checksum did not match",
			"find the file in the node's log, and check the disk")
	}
	recentUncleanElection := c.unclean.update(v.Replicas.UncleanElections, v.Uptime, incidentReportPeriod)
	if recentUncleanElection {
		add(health.UncleanElection, "acknowledged records may have been lost", "the node became leader of a partition without being in sync",
			"find the partition in the event timeline, and tell its users")
	}
	if c.evictions.update(v.Trash.Evictions, v.Uptime, time.Hour) {
		add(health.TrashEvicted, fmt.Sprintf("deleted records were erased before their time in the trash had passed (%d times since the node started)", v.Trash.Evictions),
			v.Trash.LastEviction, "add disk space or purge topics, so that the trash keeps the rest; the node's log names every topic")
	}
	problems = append(problems, stalledDisks(v)...)
	problems = append(problems, lowDisks(v)...)
	if age := v.Transactions.OldestOpen; int64(age/time.Second) > v.rule(health.LongTransaction).Threshold {
		p := localProblem(v, health.LongTransaction, fmt.Sprintf("a transaction has blocked read_committed consumers for %v", age.Round(time.Second)),
			"neither its producer nor its coordinator has ended it", "")
		problems = append(problems, advised(p, advice.New("run `pawl txn find-hanging`")))
	}

	// A successful compaction pass ends the report of an earlier failure.
	if v.Cleaner.Compactions > c.compactions {
		c.compactions = v.Cleaner.Compactions
		c.compactionFailure.reportUntil = 0
	}
	recentFailure := c.compactionFailure.update(v.Cleaner.Failures, v.Uptime, time.Hour)
	if recentFailure {
		add(health.CompactionFailing, "compacted topics are not being cleaned", "the last compaction pass failed",
			"find the error in the node's log; a pass needs free space for its output")
	}

	problems = append(problems, skewedClock(v)...)
	problems = append(problems, manyProducerIDs(v)...)
	problems = append(problems, strayLogs(v)...)
	problems = append(problems, recordsSetAside(v)...)
	problems = append(problems, trailingReplicas(v)...)
	problems = append(problems, unusedJournalVolume(v)...)
	problems = append(problems, expiringCertificates(v, host.Certificates)...)
	problems = append(problems, nearLimits(v, slices.Concat(v.Limits, host.Limits))...)
	problems = append(problems, linkProblems(v, host.Links)...)
	for _, p := range host.Problems {
		p.Resource = nodeResource(v.Node)
		problems = append(problems, p)
	}
	return problems
}

func localProblem(v *view, kind health.Kind, text, cause, nextStep string) health.Problem {
	return health.Problem{Kind: kind, Resource: nodeResource(v.Node), Text: text, Cause: cause, NextStep: nextStep}
}

// expiringCertificates reports the certificates that have expired, or have fewer days left than the rule's threshold.
// The threshold shrinks in proportion for a lifetime below fullLifetimeDays, so that a timely renewal comes first.
func expiringCertificates(v *view, certificates []health.Certificate) (problems []health.Problem) {
	const dayMs, fullLifetimeDays = 24 * 3600_000, 120
	for _, cert := range certificates {
		remainingMs := cert.NotAfter - v.WallMillis
		text := fmt.Sprintf("certificate %s expires in %d days", cert.Name, remainingMs/dayMs)
		if remainingMs <= 0 {
			text = fmt.Sprintf("certificate %s has expired", cert.Name)
		} else if remainingMs < 2*dayMs {
			text = fmt.Sprintf("certificate %s expires in less than 2 days", cert.Name)
		}
		scaledDayMs := int64(dayMs)
		if cert.NotBefore != 0 {
			scaledDayMs = min(dayMs, max(1, (cert.NotAfter-cert.NotBefore)/fullLifetimeDays))
		}
		if remainingMs <= 0 || remainingMs/scaledDayMs < v.rule(health.CertificateExpiry).Threshold {
			problems = append(problems, localProblem(v, health.CertificateExpiry, text,
				"it has not been renewed", "replace the file; the node reloads it without a restart, unless its configuration has the certificate as PEM text"))
		}
	}
	return problems
}

// nearLimits reports the limits whose use has reached the percentage in the limit-near rule.
func nearLimits(v *view, limits []health.Limit) (problems []health.Problem) {
	for _, l := range limits {
		if l.Max > 0 && l.Used*100/l.Max >= v.rule(health.LimitNear).Threshold {
			p := localProblem(v, health.LimitNear, fmt.Sprintf("%s: %d of at most %d", truncateText(l.Name, maxPathBytes), l.Used, l.Max),
				"requests beyond the limit are rejected", truncateText(l.NextStep, maxPathBytes))
			p.AffectsClients = l.Used >= l.Max
			problems = append(problems, p)
		}
	}
	return problems
}

// lowDisks reports the data directories whose free space is below the percentage in the disk-low rule. A
// directory of unknown size has TotalBytes 0, and passes.
func lowDisks(v *view) (problems []health.Problem) {
	problems = lowJournalVolume(v)
	dirs := v.Dirs
	percent := v.rule(health.DiskLow).Threshold
	// A single directory is described without its path, as "the disk".
	if len(dirs) <= 1 {
		dirs = []telemetry.Dir{{TotalBytes: v.Disk.TotalBytes, FreeBytes: v.Disk.FreeBytes, SizeBytes: v.Replicas.SizeBytes}}
	}
	for i := range dirs {
		d := &dirs[i]
		if d.FreeBytes*100 >= d.TotalBytes*percent {
			continue
		}
		p := health.Problem{
			Kind: health.DiskLow, Resource: nodeResource(v.Node), LogDir: truncateText(d.Path, maxPathBytes),
			Cause: fmt.Sprintf("partitions use %d of %d MiB", d.SizeBytes>>20, d.TotalBytes>>20),
		}
		next := advice.New("add space, lower a topic's retention, or run `pawl cluster rebalance`")
		disk := "the disk"
		if p.LogDir != "" {
			disk += " of " + p.LogDir
			next = advice.New("add space, lower a topic's retention, move replicas to another directory, or run `pawl cluster rebalance`")
		}
		var trashBytes int64
		for j := range v.Partitions {
			if replica := &v.Partitions[j]; replica.Dir == i && metadata.IsTrashName(replica.Topic) {
				trashBytes += replica.SizeBytes
			}
		}
		if trashBytes>>20 > 0 {
			p.Cause += fmt.Sprintf(", including %d MiB in the trash", trashBytes>>20)
			next = next.Or("or erase deleted topics with `pawl topic purge` (see `pawl topic list --deleted`)")
		}
		p.Text = fmt.Sprintf("%d%% of %s is free (%d MiB), below %d%%", d.FreeBytes*100/d.TotalBytes, disk, d.FreeBytes>>20, percent)
		problems = append(problems, advised(p, next))
	}
	return problems
}
