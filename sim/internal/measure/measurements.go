package measure

import (
	"slices"
	"sort"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/internal/extspec"
	"github.com/pawlbroker/pawl/sim/plan"
)

// AvailableWithin is the latency up to which a record counts as available.
const AvailableWithin = 500 * time.Millisecond

// Measurements describes what the clients of one run have experienced. The JSON names are a stable interface.
type Measurements struct {
	// The producer is offered records at a fixed rate, whether or not the cluster keeps up. Offered counts all of them,
	// Acknowledged those that the producer considers delivered, and Available those that were acknowledged within
	// AvailableWithin of being offered.
	Offered      int `json:"offered"`
	Acknowledged int `json:"acknowledged"`
	Available    int `json:"available"`
	// Lost counts the acknowledged records that the topic lacks in the end, and Duplicated the surplus copies.
	Lost       int `json:"lost"`
	Duplicated int `json:"duplicated"`
	// The percentiles of the time from offering a record to its acknowledgement.
	P50 time.Duration `json:"latency_p50_ns"`
	P90 time.Duration `json:"latency_p90_ns"`
	P99 time.Duration `json:"latency_p99_ns"`
	// Faults counts the injected faults. The recovery from one lasts until every partition has acknowledged a
	// record that was offered after it.
	Faults       int           `json:"faults"`
	MeanRecovery time.Duration `json:"recovery_mean_ns"`
	MaxRecovery  time.Duration `json:"recovery_max_ns"`
	// Cost is what the nodes spent during the load. It is nil in the results of releases that did not measure it.
	Cost *Cost `json:"cost,omitempty"`
	// Group is nil without consumers.
	Group *GroupMeasurements `json:"group,omitempty"`
	// Scenario is nil without a scenario, whose events do not count as Faults.
	Scenario *Outcome `json:"scenario,omitempty"`
	// Reported has the metrics of extensions.
	Reported []extspec.Metric `json:"reported,omitempty"`
}

// Cost counts the work of all nodes, including heartbeats and metadata. Traffic with clients is not counted.
type Cost struct {
	Messages  int64 `json:"messages"`   // requests and responses between nodes
	Syncs     int64 `json:"syncs"`      // of files and directories
	ZoneBytes int64 `json:"zone_bytes"` // sent between nodes in different zones
}

// costSince returns the cost of the run so far, less an earlier result.
func (r *run) costSince(earlier Cost) Cost {
	c := Cost{-earlier.Messages, r.Syncs - earlier.Syncs, -earlier.ZoneBytes}
	for _, from := range r.Machines {
		for _, to := range r.Machines {
			sends, bytes := r.Net.Traffic(from.Host(), to.Host())
			c.Messages += sends
			if r.Zone(from.Host()) != r.Zone(to.Host()) {
				c.ZoneBytes += bytes
			}
		}
	}
	return c
}

// GroupMeasurements describes the rebalances of a run.
type GroupMeasurements struct {
	Partitions int `json:"partitions"`
	// Changes counts how often a member left or joined.
	Changes int `json:"changes"`
	// Interruptions is the number of partitions that a change left without an owner for some time, summed over all
	// changes.
	Interruptions int `json:"interruptions"`
	// Unowned is the time that a partition had no owner, summed over all partitions. Stopped is the time in which no
	// partition had one.
	Unowned time.Duration `json:"unowned_ns"`
	Stopped time.Duration `json:"stopped_ns"`
}

// measurements summarizes a finished run. copies says how often the topic holds each offered record.
func (r *run) measurements(copies []int, faults []plan.Fault) *Measurements {
	records := r.producer.loadRecords()
	m := &Measurements{Offered: len(records), Faults: len(faults), Reported: r.Reported}
	var latencies []time.Duration
	for i, rec := range records {
		m.Duplicated += max(0, copies[i]-1)
		if !rec.acked {
			continue
		}
		m.Acknowledged++
		latency := rec.ackedAt.Sub(rec.offeredAt)
		latencies = append(latencies, latency)
		if latency <= AvailableWithin {
			m.Available++
		}
		if copies[i] == 0 {
			m.Lost++
		}
	}
	slices.Sort(latencies)
	m.P50, m.P90, m.P99 = percentile(latencies, 50), percentile(latencies, 90), percentile(latencies, 99)

	var total time.Duration
	for _, f := range faults {
		recovery := recoveryTime(records, int(r.Config.Partitions), r.LoadStart.Add(f.At), r.LoadEnd)
		total += recovery
		m.MaxRecovery = max(m.MaxRecovery, recovery)
	}
	m.MeanRecovery = total / time.Duration(max(len(faults), 1))
	if r.group != nil {
		m.Group = &r.group.stats
		m.Group.Partitions = int(r.Config.Partitions)
	}
	if r.Scenario != nil {
		m.Scenario = r.outcome(copies[:len(records)])
	}
	return m
}

// percentile returns the nearest-rank percentile of sorted values, or 0 if there are none.
func percentile(sorted []time.Duration, percent int) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[(len(sorted)*percent+99)/100-1]
}

// recoveryTime returns how long after an instant every partition had acknowledged a record that was offered since
// then. A partition without such a record counts as recovered at the end of the load.
func recoveryTime(records []offeredRecord, partitions int, since, loadEnd clock.Instant) time.Duration {
	first := sort.Search(len(records), func(i int) bool { return records[i].offeredAt >= since })
	recovered := since
	// Records are offered to the partitions in rotation, so those of one partition are a fixed distance apart.
	// For each partition, find the first acknowledged one.
	for start := first; start < first+partitions; start++ {
		i := start
		for i < len(records) && !records[i].acked {
			i += partitions
		}
		if i < len(records) {
			recovered = max(recovered, records[i].ackedAt)
		} else {
			recovered = max(recovered, loadEnd)
		}
	}
	return recovered.Sub(since)
}
