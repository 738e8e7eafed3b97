package swarm

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/sim/internal/extspec"
)

// Load configures a measured run, in which one producer offers records at a fixed rate in place of the
// workloads. Zero means that the run is not measured.
type Load struct {
	// RecordsPerSecond is the offered rate over all partitions.
	RecordsPerSecond int64
	// Idempotent is enable.idempotence, Unclean is unclean.leader.election.enable and Unsynced is
	// pawl.flush=os: each 0 or 1.
	Idempotent, Unclean, Unsynced int64
	// DeliveryMillis is delivery.timeout.ms. Zero is Kafka's default.
	DeliveryMillis int64
	// SyncMicros is the time that a disk takes for each sync, on top of Config.DiskMicros.
	SyncMicros int64
	// Consumers is the size of a consumer group whose members restart in turn.
	Consumers int64
	// Cooperative makes classic members keep their partitions during a rebalance: 0 or 1.
	Cooperative int64
}

func (l *Load) fields() []field {
	return []field{
		{"load_rate", &l.RecordsPerSecond, 0, 100_000},
		{"load_idempotent", &l.Idempotent, 0, 1},
		{"load_unclean", &l.Unclean, 0, 1},
		{"load_unsynced", &l.Unsynced, 0, 1},
		{"load_delivery_ms", &l.DeliveryMillis, 0, 1 << 30},
		{"load_sync_us", &l.SyncMicros, 0, 100_000},
		{"load_consumers", &l.Consumers, 0, 100},
		{"load_cooperative", &l.Cooperative, 0, 1},
	}
}

// Measured reports whether the run measures a fixed load, and has none of the workloads and scenarios.
func (c *Config) Measured() bool { return c.Load.RecordsPerSecond > 0 }

// Brokers returns the number of nodes that hold the main topic, which are the last ones. In a measured run
// the voters are dedicated controllers, unless there are no other nodes.
func (c *Config) Brokers() int64 {
	if c.Measured() && c.Voters < c.Nodes {
		return c.Nodes - c.Voters
	}
	return c.Nodes
}

// baselineFaultMillis is the mean interval between two faults of any kind in the baseline.
const baselineFaultMillis = 2000

// Baseline returns the configuration that pawlsim compare starts from; docs/simulation/experiments.md describes it. If
// nodes is 0 it has four nodes, and if duration is 0 it lasts 20 seconds. Every given fault that the cluster
// allows is enabled.
func Baseline(nodes int, duration time.Duration, faults []Fault) Config {
	c := Plain()
	c.DurationMillis = cmp.Or(duration.Milliseconds(), 20_000)
	c.Load = Load{RecordsPerSecond: 50, Idempotent: 1, SyncMicros: 1000}
	c.Nodes = cmp.Or(int64(nodes), 4)
	c.Replication = min(3, c.Brokers())
	c.MinISR = min(2, c.Replication)
	c.Partitions = 3
	c.NetMicros, c.DiskMicros = 500, 100
	c.MemberSessionMillis, c.MemberRebalanceMillis = 3000, 10_000
	c.Search.MaxFaultMillis = 4000
	c.Monitor = -1 // no client calls the describe APIs
	c.extensions = defaultExtensions(extspec.Checker)

	faults = slices.DeleteFunc(slices.Clone(faults), func(f Fault) bool {
		return !f.schedulable() || needsStore(f) || c.Nodes == 1 && needsPeers(f)
	})
	for _, f := range faults {
		c.SetIntervalMillis(f, baselineFaultMillis*int64(len(faults)))
	}
	if c.hasFault(needsDisks) {
		c.Disks.More = 1 // a second disk
	}
	return c
}

// schedulable reports whether a fault can follow a schedule that is fixed in advance. HealPeriod and Absence
// cannot, because they suspend all faults until the cluster has recovered, and perturbation points react to its messages.
func (f Fault) schedulable() bool { return f != HealPeriod && f != Absence && !perturbs(f) }

// baselineSettings are the settings that a measured run uses, besides those of Load and the faults' intervals.
var baselineSettings = strings.Fields(`duration_ms voters replication min_isr commit partitions acks max_record patience_ms
	lag_ms session_ms rebalance_s lease_ms heartbeat_ms min_session_ms confirm_ms election_ms recovery_wait_ms
	member_kind member_session_ms member_rebalance_ms member_delay_ms flush_ms flush_messages compression segment_bytes
	large_append journal_file_bytes journal_grow_bytes index_interval_bytes checkpoint_bytes snapshot_entries
	scrub_rate scrub_ms reserve_bytes open_files more_disks sync_step_bytes net_us disk_us split_percent max_fault_ms degrade`)

func appliesToBaseline(setting string) bool {
	return slices.Contains(baselineSettings, setting) || slices.Contains(extensionSettingNames(), setting) || strings.HasPrefix(setting, "every_ms.")
}

// extensionSettingNames lists the settings that the registered extensions add to a measured run.
func extensionSettingNames() (names []string) {
	var c Config
	for _, f := range slices.Concat(c.extensions.fields(), c.params.fields()) {
		names = append(names, f.name)
	}
	if len(extensionWorkloads()) > 0 {
		names = append(names, "think_us")
	}
	return names
}

// baselineSettingNames lists what Options.Set accepts with Options.Baseline, Kafka's names first.
func baselineSettingNames() (names []string) {
	own := slices.Clone(baselineSettings)
	for _, f := range (&Load{}).fields() {
		own = append(own, f.name)
	}
	for _, k := range kafkaSettings {
		// Find the simulator's setting to which the Kafka setting k translates. If k names none, each of its values
		// translates to name=value pairs (words, or loadWords in a measured run), and the first name is taken.
		setting := k.setting
		if setting == "" {
			setting, _, _ = strings.Cut(cmp.Or(k.values[0].loadWords, k.values[0].words), "=")
		}
		if slices.Contains(own, setting) && k.name != setting {
			names = append(names, k.name)
		}
	}
	return append(slices.Concat(names, own, extensionSettingNames()), "every_ms.FAULT")
}
