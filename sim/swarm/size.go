package swarm

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/sim/kernel"
)

// Size is the first thing that a seed draws. Most bugs need only two or three features and faults, and are found
// soonest by many cheap runs that have little else.
type Size string

// The sizes. Small and long runs are called focused.
const (
	Small Size = "small" // a few seconds, with about four workloads and as many kinds of fault
	Long  Size = "long"  // half a minute of thin load, with a few ordered or repeated faults
	Full  Size = "full"  // what Draw returns: about a dozen workloads and kinds of fault
)

// SizeOf returns the size of a seed's run. A long or full run costs as much as eight small ones.
func (o Options) SizeOf(seed uint64) Size {
	switch perMille := kernel.Stream(seed, "swarm size").IntN(1000); {
	case o.Size != "":
		return o.Size
	case perMille < 3:
		return Full
	case perMille < 10:
		return Long
	}
	return Small
}

// favouredFeatures get chances beyond the one of each workload, because they have the most states or cause them.
var favouredFeatures = strings.Fields("transactions groups cleanup operator")

// drawFocused draws a small or long run with some of the allowed faults.
func (o Options) drawFocused(seed uint64, allowed []Fault) Config {
	rng := kernel.Stream(seed, "swarm focus")
	nodes := cmp.Or(int64(o.Nodes), deal[int64](seed, "nodes", 1, 1, 1, 2, 3, 3, 4, 5)[0])
	faults := faultChoice{frequent: allowed}
	if !o.ForceFaults {
		faults = o.chooseFaults(seed, nodes, allowed)
	}
	// Little can be checked once the only copy is corrupt.
	if nodes == 1 && slices.ContainsFunc(faults.occasional, Fault.Destroys) && rng.IntN(4) > 0 {
		if nodes = cmp.Or(int64(o.Nodes), 3); nodes == 1 {
			faults.occasional = nil
		}
	}
	features := strings.Split(o.Workloads, ",")
	if cmp.Or(o.Workloads, "all") == "all" {
		features = drawFeatures(seed, nodes, faults.workloads)
	}
	needsSpareNode := slices.Contains(features, "voter-churn") && slices.ContainsFunc(faults.all(), Fault.Destroys)
	if needsSpareNode && o.Nodes == 0 {
		nodes = max(nodes, StableVoters+1)
	}
	c := drawCommon(seed, int(nodes), faults.all(), forcedInterval)
	if nodes > 1 {
		c.drawSearch(seed)
		c.drawDegradation(seed)
	}
	c.drawVariants(seed)
	c.dropCostlySettings(rng)
	c.runOnly(features, drawnWorkloads)
	if o.SizeOf(seed) == Small {
		c.makeSmall(rng)
		if faults.diverges { // for several failovers
			c.DurationMillis = max(c.DurationMillis, 2500)
		}
		if len(faults.points) > 0 {
			c.favourPerturbation()
		}
	} else {
		c.makeLong(rng, kernel.Stream(seed, "swarm idle").IntN(4) == 0)
	}
	c.favourShrinking()
	c.DurationMillis = cmp.Or(o.Duration.Milliseconds(), c.DurationMillis)
	c.makeFaultsDue()
	for _, f := range faults.occasional {
		c.SetIntervalMillis(f, 2*c.IntervalMillis(f))
	}
	c.drawAim(seed, o.SizeOf(seed))
	if faults.diverges {
		c.favourDivergence(seed)
	}
	c.drawScenario(seed)
	if cmp.Or(o.Workloads, "all") == "all" {
		c.Script = 1 + int64(seed%maxScript) // in turn, so that a short sweep misses none
	}
	return c
}

// maxScript is far above the number of scripts, so that all are about equally likely.
const maxScript = 1000

// drawFeatures returns appendlog and about three other workloads. It adds those that the faults need, or else half the
// time a favoured one.
func drawFeatures(seed uint64, nodes int64, needed []string) []string {
	rng := kernel.Stream(seed, "swarm features")
	if len(needed) == 0 && rng.IntN(2) == 0 {
		needed = []string{oneOf(rng, favouredFeatures...)}
	}
	features := slices.Concat([]string{"appendlog", "tail"}, needed, namesOf(deal(seed, "workloads", combinedWorkloads()...)))
	if rng.IntN(80) == 0 { // a drill costs as much as several runs
		features = append(features, "mistakes")
	}
	return namesOf(slices.DeleteFunc(slices.Clone(drawnWorkloads), func(w workload) bool {
		return !slices.Contains(features, w.name) || w.needsPeers && nodes == 1
	}))
}

// drawVariants draws the variants of the workloads that drawCommon usually leaves out.
func (c *Config) drawVariants(seed uint64) {
	rng := kernel.Stream(seed, "swarm variants")
	c.Lossy = int64(oneOf(rng, UncleanByConfig, UncleanByOperator, Unsynced))
	c.Cleanup.Upgrade = int64(oneOf(rng, UpgradedLevel, UpgradedLevel, UpgradedLevel, FloorLevel))
	c.Access.AllowIfNoACL, c.Access.Quotas = pick(rng, 0, 0, 0, 1), rng.Int64N(2)
	c.Streams.Standbys = rng.Int64N(3)
	c.Mistakes.Count = 1
	c.Ruin *= pick(rng, 0, 0, 0, 1)
	c.Transactions.Writers = pick(rng, 1, 2, 3)
}

// dropCostlySettings gives each setting that multiplies the cost of a run an even chance of a cheap value, so that few
// runs pay for several.
func (c *Config) dropCostlySettings(rng *rand.Rand) {
	for _, drop := range []func(){
		zero(&c.SplitPercent), zero(&c.Compression, &c.Compressed), zero(&c.Scrub.BytesPerSecond), zero(&c.Disks.More),
		zero(&c.Cleanup.OpenFiles), zero(&c.Cleanup.BufferBytes), zero(&c.Disks.SyncStepBytes), zero(&c.Timing.LeaseMillis),
		zero(&c.Cleanup.OffsetsSegmentBytes), zero(&c.Cleanup.DedupeBytes), set(&c.SnapshotEntries, max(c.SnapshotEntries, 20)),
		set(&c.NetMicros, min(c.NetMicros, 3000)), set(&c.DiskMicros, min(c.DiskMicros, 5000)), set(&c.MaxRecord, min(c.MaxRecord, 300)),
		set(&c.CheckpointBytes, max(c.CheckpointBytes, 8<<10)), set(&c.ReadBytes, max(c.ReadBytes, 1000)), set(&c.FreeMillis, 60_000),
	} {
		if rng.IntN(2) == 0 {
			drop()
		}
	}
	c.Partitions = min(c.Partitions, pick(rng, 1, 2, 3))
	c.Producers, c.Deleters = min(c.Producers, 1), min(c.Deleters, 1)
	c.Idempotent, c.Readers = min(c.Idempotent, 2), min(c.Readers, 2)
	c.Transactions.Processors = min(c.Transactions.Processors, 2)
	c.Members, c.Committers = min(c.Members, 3), min(c.Committers, 3)
}

// makeSmall shortens the run and its timeouts, so that failovers and the work of each feature complete under load.
func (c *Config) makeSmall(rng *rand.Rand) {
	c.DurationMillis = 1000
	c.ThinkMicros = pick(rng, 15_000, 40_000, 60_000)
	c.Search.MaxFaultMillis = 300
	if c.Nodes > 1 {
		c.DurationMillis = pick(rng, 1200, 1500, 2000)
		if c.FeatureLevels() == UpgradedLevel { // a rolling restart comes first
			c.DurationMillis = 3000
		}
		// A write costs more with each replica.
		c.Clients.Slowdown = pick(rng, 1, 2, 2) + c.Replication/2
		c.ThinkMicros *= 2 + c.Replication/4
		c.Search.MaxFaultMillis = pick(rng, 300, 1200, 1200, 2000)
		c.useShortTimeouts()
		c.Timing.ElectionMillis = 500
		if rng.IntN(6) > 0 { // short faults then suspend leaders and remove disconnected followers
			c.SessionMillis, c.LagMillis, c.Timing.ConfirmMillis = 600, 1000, 200
		}
	}
	c.Search.FetchWaitMillis = pick(rng, 20, 60, 60, 0)
	if rng.IntN(4) > 0 {
		c.MemberSessionMillis, c.MemberRebalanceMillis = 300, min(c.MemberRebalanceMillis, 900)
		c.Transactions.TimeoutMillis, c.Share.LockMillis = 300, 200
	}
	c.Cleanup.AlterMillis = min(c.Cleanup.AlterMillis, 300)
	c.Cleanup.ProducerExpiryMillis = min(c.Cleanup.ProducerExpiryMillis, 1000)
	c.OperateMillis = min(c.OperateMillis, 500)
	c.Backup.PauseMillis = min(c.Backup.PauseMillis, 500)
	c.Trash.RetentionMillis = min(c.Trash.RetentionMillis, 1000)
	c.Cleanup.CheckMillis = min(c.Cleanup.CheckMillis, 200)
}

// makeLong thins the load and the faults, so that the run can outlast the long timeouts.
func (c *Config) makeLong(rng *rand.Rand, idle bool) {
	c.DurationMillis = pick(rng, 30_000, 30_000, 40_000)
	c.ThinkMicros = pick(rng, 300_000, 600_000)
	c.Clients.Slowdown = 12
	c.Search.MaxFaultMillis, c.Search.FetchWaitMillis = 0, 0
	c.Cleanup.CheckMillis = 700
	interval := pick(rng, 2500, 5000)
	if c.Nodes > 1 && rng.IntN(2) == 0 {
		c.Search.StageMillis, interval = pick(rng, 2000, 3000, 4000), c.DurationMillis
	}
	if idle { // most partitions and groups see no request for many seconds
		c.DurationMillis, c.ThinkMicros, c.Clients.Slowdown = 150_000, 5_000_000, 100
		c.Search.StageMillis, c.Cleanup.CheckMillis, interval = 0, 5000, 20_000
	}
	for f := range Faults() {
		if c.IntervalMillis(f) > 0 {
			c.SetIntervalMillis(f, interval)
		}
	}
}

// drawScenario gives some focused runs a latency check, or one scenario that suits their workloads.
func (c *Config) drawScenario(seed uint64) {
	rng := kernel.Stream(seed, "swarm scenario")
	c.Scenario, c.Search.SkipPercent = oneOf(rng, NoScenario, NoScenario, RestartAll), 0
	if c.Search.Condition > 0 && rng.IntN(8) == 0 {
		return
	}
	c.Search.Condition = 0
	// A scenario that needs a certain workload suits few runs, so it is tried more often.
	next := *c
	switch rng.IntN(8) {
	case 0, 1:
		next.Scenario = ProbeAPIs + Scenario(rng.IntN(int(FullCrash-ProbeAPIs)))
	case 2, 3, 4, 5:
		next.Scenario = oneOf(rng, GroupChanges, GroupChanges, UncleanFailover, UncleanCompacted, IntrusiveSettings)
	case 6:
		next.Scenario = oneOf(rng, ProbeAPIs, c.Scenario)
	case 7:
		if c.Nodes >= 3 && !c.Destroys() {
			next.Scenario = FullCrash
		}
	}
	next.prepareScenario()
	if !slices.ContainsFunc(drawnWorkloads, func(w workload) bool { return w.runs(c) != w.runs(&next) }) {
		*c = next
	}
}
