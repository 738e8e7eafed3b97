package swarm

import "cmp"

// Scenario selects the scripted scenarios of a run, which sim/WORKLOADS.md describes. Its text form is its name.
type Scenario int64

// The values of Config.Scenario. Each after NoScenario selects one scenario and excludes the others.
const (
	AnyScenarios Scenario = iota // each one that suits the run has a chance
	NoScenario
	RestartAll // also part of each of the following
	ProbeAPIs
	OneNodeDown
	MajorityDown
	Leaks
	GroupChanges
	NotifierOutage
	FailedDisk
	ChangeAddresses
	SilentCorruption
	ScatteredCorruption
	LostMajority
	UncleanFailover
	UncleanCompacted
	IntrusiveSettings
	FullCrash
)

// scenarioSpec says what a scenario needs of a run.
type scenarioSpec struct {
	name string
	// minNodes is the smallest cluster. With 3, the cluster must also tolerate the outage of a node.
	minNodes int64
	// exclusive says that no client may change replicas, voters or settings.
	exclusive bool
	// prepare, if not nil, makes the other changes that the scenario needs.
	prepare func(*Config)
}

var scenarioSpecs = [...]scenarioSpec{
	AnyScenarios:   {name: "any"},
	NoScenario:     {name: "none"},
	RestartAll:     {name: "restart-all"},
	ProbeAPIs:      {name: "apis"},
	OneNodeDown:    {name: "one-node-down", minNodes: 3, exclusive: true},
	MajorityDown:   {name: "majority-down", minNodes: 3},
	Leaks:          {name: "leaks", minNodes: 2, prepare: func(c *Config) { c.FreeMillis = min(c.FreeMillis, 1000) }},
	GroupChanges:   {name: "group-changes", prepare: func(c *Config) { c.Members = cmp.Or(c.Members, 3) }},
	NotifierOutage: {name: "notifier-outage", minNodes: 3, exclusive: true},
	FailedDisk: {name: "failed-disk", exclusive: true, prepare: func(c *Config) {
		c.Disks.More, c.Disks.Late, c.Cleanup.LowSpace = max(c.Disks.More, 1+c.Disks.MetadataOnly), 0, 0
	}},
	ChangeAddresses:     {name: "change-addresses", minNodes: 2, exclusive: true},
	SilentCorruption:    {name: "silent-corruption", prepare: (*Config).enableScrub},
	ScatteredCorruption: {name: "scattered-corruption", minNodes: 3, prepare: (*Config).enableScrub},
	LostMajority:        {name: "lost-majority", minNodes: 2, exclusive: true},
	UncleanFailover: {name: "unclean-failover", minNodes: 3, exclusive: true, prepare: func(c *Config) {
		if !c.LossyTopic().Unclean() {
			c.Lossy = int64(UncleanByConfig)
		}
	}},
	UncleanCompacted: {name: "unclean-compacted", minNodes: 3, exclusive: true, prepare: func(c *Config) {
		c.Cleanup.Topics, c.Cleanup.Unclean = max(c.Cleanup.Topics, 1), 1
	}},
	IntrusiveSettings: {name: "intrusive-settings", minNodes: 2, prepare: func(c *Config) {
		c.Search.ReconfigureMillis = cmp.Or(c.Search.ReconfigureMillis, 200)
	}},
	FullCrash: {name: "full-crash", minNodes: 3, exclusive: true, prepare: func(c *Config) {
		c.Search.Condition = 0                                               // it needs the default timeouts
		c.Timing.RecoveryWaitMillis = max(c.Timing.RecoveryWaitMillis, 4000) // finite, and well above the time of a restart
	}},
}

func (s Scenario) spec() scenarioSpec { return scenarioSpecs[s] }

// String returns the value of the setting scenario that selects s.
func (s Scenario) String() string { return s.spec().name }

func scenarioNames() (names []string) {
	for _, s := range scenarioSpecs {
		names = append(names, s.name)
	}
	return names
}

// prepareScenario gives the run what its scenario needs, except for nodes.
func (c *Config) prepareScenario() {
	s := c.Scenario.spec()
	if s.minNodes == 3 && c.Nodes >= 3 {
		c.Voters, c.Replication = max(c.Voters, 3), max(c.Replication, 3)
		c.MinISR = min(c.MinISR, c.Replication-1)
	}
	if s.exclusive {
		c.Operators, c.Hasty, c.Search.ReconfigureMillis = 0, 0, 0
	}
	if s.prepare != nil {
		s.prepare(c)
	}
}

func (c *Config) enableScrub() {
	c.Scrub = Scrub{cmp.Or(c.Scrub.BytesPerSecond, 8<<20), cmp.Or(c.Scrub.IntervalMillis, 1500)}
}
