// Package scenariofile parses the scenarios that pawlsim runs and that pawl cluster scenario writes. A scenario is a
// cluster's layout, a load and a timeline of events; docs/simulation/scenarios.md describes the format.
package scenariofile

import (
	"slices"
	"time"
)

// The limits of a scenario.
const (
	MaxFileBytes  = 1 << 20
	MaxNodes      = 24
	MaxPartitions = 500
	// MaxReportRecords is for pawlsim report, whose timeline holds every message.
	MaxReportRecords = 20_000

	maxVoters    = 7
	maxEvents    = 100
	maxRecords   = 150_000
	maxDuration  = 10 * time.Minute
	maxRoundTrip = 200 * time.Millisecond
	maxDiskDelay = 5 * time.Second
)

// Scenario is a valid scenario. Its parts refer to nodes by their indexes in Nodes.
type Scenario struct {
	// Nodes lists the voters of the metadata quorum and then the other nodes, each in the order of their ids.
	Nodes  []Node
	Voters int
	Topics []Topic
	Load   Load
	// Settings configure the brokers and the producer, and are the defaults of the topics.
	Settings Settings
	Events   []Event // in order of time

	latencies []latency
}

// Node is a broker, a controller, or both.
type Node struct {
	ID             int
	Zone           string
	ControllerOnly bool
}

// Topic is a topic under load.
type Topic struct {
	Name       string
	Partitions int
	// Replicas lists each partition's nodes, the preferred leader first. If it is nil, the controller places them.
	Replicas [][]int
	Settings Settings
}

// Load describes the producer.
type Load struct {
	Duration time.Duration
	Rate     int    // records per second and partition
	Zone     string // empty if the producer is outside all zones
}

// Action is what an event does to its nodes.
type Action string

// The actions.
const (
	PowerOff       Action = "power-off"
	Kill           Action = "kill"
	Stop           Action = "stop"
	Isolate        Action = "isolate"
	SlowDisk       Action = "slow-disk"
	RollingRestart Action = "rolling-restart"
	Drain          Action = "drain"
)

// Event is one entry of the timeline.
type Event struct {
	Line   int
	At     time.Duration // since the load began
	Action Action
	Nodes  []int
	Zone   string // set if the file selects Nodes by their zone
	// For is how long the event lasts, or 0 until the load ends. In a rolling restart it is each node's downtime.
	For   time.Duration
	Delay time.Duration // added to each sync by SlowDisk
}

// latency is the round-trip time between two zones, or with empty names between any two others.
type latency struct {
	zones     [2]string // sorted
	roundTrip time.Duration
}

// RoundTrip returns the latency between two zones. A host outside all zones has none.
func (s *Scenario) RoundTrip(a, b string) (roundTrip time.Duration) {
	if a == b || a == "" || b == "" {
		return 0
	}
	for _, l := range s.latencies {
		switch l.zones {
		case [2]string{min(a, b), max(a, b)}:
			return l.roundTrip
		case [2]string{}:
			roundTrip = l.roundTrip
		}
	}
	return roundTrip
}

// MaxRoundTrip returns the longest latency between zones.
func (s *Scenario) MaxRoundTrip() (longest time.Duration) {
	for _, l := range s.latencies {
		longest = max(longest, l.roundTrip)
	}
	return longest
}

// NetworkTime bounds the time that a request spends between zones, including its connection and its replication.
func (s *Scenario) NetworkTime() time.Duration { return 5 * s.MaxRoundTrip() }

// Partitions counts the partitions of all topics.
func (s *Scenario) Partitions() (n int) {
	for _, t := range s.Topics {
		n += t.Partitions
	}
	return n
}

// Records counts the records of the whole load.
func (s *Scenario) Records() int64 {
	return int64(s.Partitions()*s.Load.Rate) * s.Load.Duration.Milliseconds() / 1000
}

// IDs returns the ids that the file gives to some nodes.
func (s *Scenario) IDs(nodes []int) (ids []int) {
	for _, i := range nodes {
		ids = append(ids, s.Nodes[i].ID)
	}
	return ids
}

func (s *Scenario) brokers() int {
	return len(s.nodesWhere(func(n Node) bool { return !n.ControllerOnly }))
}

func (s *Scenario) nodesWhere(matches func(Node) bool) (nodes []int) {
	for i, n := range s.Nodes {
		if matches(n) {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

func (s *Scenario) indexOf(id int) int {
	return slices.IndexFunc(s.Nodes, func(n Node) bool { return n.ID == id })
}
