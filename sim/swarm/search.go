package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// Search configures how a run looks for bugs: how its faults are paced and aimed, and which scripted scenarios it
// runs. A zero field is off.
type Search struct {
	// Burst is the maximum number of disruptive faults that are injected before clients must have made progress again.
	// Faults that fall due meanwhile wait.
	Burst int64
	// MaxFaultMillis caps the drawn duration of a fault.
	MaxFaultMillis int64
	// AimPercent is the share of a sequence's faults that are aimed at a coverage point or a change of state.
	AimPercent int64
	// PendingPercent is the share of sequences that strike one partition again and again while an operation, such as
	// an election or a transaction, is pending in it.
	PendingPercent int64
	// FetchWaitMillis replaces 500 ms as the longest time for which a client's fetch may
	// wait, and so block a shared connection.
	FetchWaitMillis int64
	// SkipPercent is the probability with which each long scenario is left out of the final phase of a run,
	// in which the faults have ended.
	SkipPercent int64
	// Condition selects a lasting condition, such as slow disks or a paused leader, under which request
	// latency is checked before the load begins. sim/WORKLOADS.md lists the values.
	Condition int64
	// ReconfigureMillis is the longest pause between two changes of dynamic settings.
	ReconfigureMillis int64
	// StageMillis is about how long a fault of a sequence waits for the effect of the previous one.
	StageMillis int64
	// ReadBackMillis is the longest time after the load in which the faults stay, and clients only read.
	ReadBackMillis int64
}

// Timing holds the brokers' timing settings. A zero field leaves the default in place.
type Timing struct {
	LeaseMillis      int64 // pawl.lease.ms; -1 sets it to 0
	HeartbeatMillis  int64 // broker.heartbeat.interval.ms
	MinSessionMillis int64 // pawl.session.min.timeout.ms
	ConfirmMillis    int64 // pawl.read.confirm.timeout.ms
	ElectionMillis   int64 // controller.quorum.election.timeout.ms
	// RecoveryWaitMillis is pawl.recovery.wait.ms; -1 is no limit. A run whose faults alter a node's files
	// ignores any other value.
	RecoveryWaitMillis int64
}

const (
	// maxCondition is the highest value of Search.Condition.
	maxCondition = 8
	// manyFaults is the number of enabled kinds of fault from which they must be spaced out, so that
	// clients get work done between them.
	manyFaults = 6
)

func (c *Config) searchFields() []field {
	s, t := &c.Search, &c.Timing
	return []field{
		{"burst", &s.Burst, 0, 1000},
		{"max_fault_ms", &s.MaxFaultMillis, 0, 1 << 30},
		{"aim_percent", &s.AimPercent, 0, 100},
		{"pending_percent", &s.PendingPercent, 0, 100},
		{"fetch_wait_ms", &s.FetchWaitMillis, 0, 500},
		{"skip_percent", &s.SkipPercent, 0, 100},
		{"condition", &s.Condition, 0, maxCondition},
		{"reconfigure_ms", &s.ReconfigureMillis, 0, 1 << 30},
		{"stage_ms", &s.StageMillis, 0, 10_000},
		{"read_back_ms", &s.ReadBackMillis, 0, 10_000},
		{"lease_ms", &t.LeaseMillis, -1, 500},
		{"heartbeat_ms", &t.HeartbeatMillis, 0, 2000},
		{"min_session_ms", &t.MinSessionMillis, 0, 1 << 30},
		{"confirm_ms", &t.ConfirmMillis, 0, 3000},
		{"election_ms", &t.ElectionMillis, 0, 1 << 30},
		{"recovery_wait_ms", &t.RecoveryWaitMillis, -1, 1 << 30},
	}
}

// hasManyFaults counts only the enumerated faults, so that registering one changes no other setting of a full run.
func (c *Config) hasManyFaults() bool {
	enabled := int64(0)
	for _, intervalMillis := range c.Faults {
		enabled += min(intervalMillis, 1)
	}
	return enabled >= manyFaults
}

// drawSearch draws Search and Timing for a cluster.
func (c *Config) drawSearch(seed uint64) {
	rng := kernel.Stream(seed, "swarm search")
	c.Search = Search{
		Burst:             pick(rng, 0, 1, 2, 2, 3, 5),
		MaxFaultMillis:    pick(rng, 0, 700, 2000, 2000, 3500),
		AimPercent:        pick(rng, 0, 20, 60),
		FetchWaitMillis:   pick(rng, 0, 20, 20, 60),
		SkipPercent:       70,
		ReconfigureMillis: pick(rng, 0, 0, 0, 200),
	}
	c.Timing = Timing{
		LeaseMillis:      pick(rng, 0, 0, 0, 0, -1, 150),
		HeartbeatMillis:  pick(rng, 0, 0, 0, 250),
		MinSessionMillis: pick(rng, 0, 0, 600, 9000),
		ConfirmMillis:    pick(rng, 0, 0, 1000),
		ElectionMillis:   pick(rng, 0, 0, 500),
	}
	c.Timing.RecoveryWaitMillis = pick(kernel.Stream(seed, "swarm recovery wait"), 0, 500, -1)
	if c.Search.FetchWaitMillis > 0 || c.Search.Burst > 0 { // otherwise a few runs would take most of the CPU time
		c.ThinkMicros = max(c.ThinkMicros, 20_000)
	}
	if rng.IntN(4) == 0 {
		c.Search.Condition = 1 + rng.Int64N(maxCondition)
	}
}

// useDefaultTimeouts sets the timeouts on which the bounds of a latency check are based.
func (c *Config) useDefaultTimeouts() {
	c.Timing = Timing{LeaseMillis: c.Timing.LeaseMillis}
	c.SessionMillis = Plain().SessionMillis
	c.LagMillis = max(c.LagMillis, 5000)
}
