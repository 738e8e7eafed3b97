// Package film records the timeline of a simulated run: node and replica
// states, messages, disk jobs, faults and client operations. A Camera appends
// to a Film during the run, and package report renders it.
package film

import (
	"github.com/pawlbroker/pawl/broker/clock"
)

// Film is a run. What is in it is named by its place in its list, and a host by its
// place among Hosts: first the nodes, then where clients run. The lists grow in the
// order of time, and nothing in them changes but what is 0 until something ends.
//
// As JSON it is what film.js in package report reads.
type Film struct {
	Seed  uint64   `json:"seed"`
	Nodes int      `json:"nodes"`
	Hosts []string `json:"hosts"`
	// Partitions has their names. The first is that of the metadata: who leads it is
	// the controller, and its leader epoch is the quorum's term.
	Partitions []string    `json:"partitions"`
	Lives      []Life      `json:"lives"`
	Metadata   []Metadata  `json:"metadata"`
	Replicas   []Replica   `json:"replicas"`
	Disks      []Disk      `json:"disks"`
	Jobs       []Job       `json:"jobs"`
	Messages   []Message   `json:"messages"`
	Faults     []Fault     `json:"faults"`
	Operations []Operation `json:"operations"`
	Lines      []Line      `json:"lines"`
	Verdict    Verdict     `json:"verdict"`
}

// Cause is what a node was told when it did something: n is Messages[n-1], -n is
// Jobs[n-1], and 0 that nobody told it anything, but that its time had come.
type Cause int

// Life is what becomes of a node's process at an instant.
type Life struct {
	Node  int           `json:"node"`
	At    clock.Instant `json:"at"`
	State State         `json:"state"`
	Text  string        `json:"text,omitempty"` // why
}

// State is what a process does as a whole.
type State string

// The states.
const (
	Down       State = "down"
	Recovering State = "recovering" // it runs, and is not ready to serve
	Serving    State = "serving"
	Stopping   State = "stopping" // it was asked to
	Paused     State = "paused"   // it does not run, and does not know
)

// Metadata is what the cluster's metadata say of a partition from an instant on, at
// which the first node knew.
type Metadata struct {
	Partition int           `json:"partition"`
	At        clock.Instant `json:"at"`
	Leader    int           `json:"leader"` // a host, or -1
	Epoch     int64         `json:"epoch"`
	Replicas  []int         `json:"replicas"` // hosts; none once the partition is deleted
	ISR       []int         `json:"isr"`
}

// Replica is a node's replica of a partition from an instant on, as the node has it.
type Replica struct {
	Node      int           `json:"node"`
	Partition int           `json:"partition"`
	At        clock.Instant `json:"at"`
	Leads     bool          `json:"leads,omitempty"`
	Epoch     int64         `json:"epoch"`
	// Of the metadata the end of everything is what the node has applied.
	LogStart      int64  `json:"logStart,omitempty"`
	HighWatermark int64  `json:"highWatermark,omitempty"`
	OnDisk        int64  `json:"onDisk,omitempty"` // the end of what is durable
	LogEnd        int64  `json:"logEnd"`
	Damage        string `json:"damage,omitempty"`
	Cause         Cause  `json:"cause,omitempty"`
}

// Disk is how many bytes a node's disk has from an instant on, and how many more only
// the page cache.
type Disk struct {
	Node    int           `json:"node"`
	At      clock.Instant `json:"at"`
	Durable int64         `json:"durable"`
	Pending int64         `json:"pending"`
}

// Job is a piece of a node's disk work.
type Job struct {
	Node       int           `json:"node"`
	At         clock.Instant `json:"at"`
	Shown      clock.Instant `json:"shown,omitempty"` // when it could be read, and was not durable yet
	Until      clock.Instant `json:"until,omitempty"`
	Kind       string        `json:"kind"`
	Partitions []int         `json:"partitions,omitempty"`
	Text       string        `json:"text,omitempty"`
	Bytes      int           `json:"bytes,omitempty"`
	Error      string        `json:"error,omitempty"`
	Cause      Cause         `json:"cause,omitempty"`
}

// Message is a request or a response.
type Message struct {
	From       int           `json:"from"`
	To         int           `json:"to"`
	At         clock.Instant `json:"at"`
	Until      clock.Instant `json:"until,omitempty"` // when it arrived or was lost
	Fate       Fate          `json:"fate,omitempty"`
	Kind       string        `json:"kind"`              // Kafka's name of the API
	Answers    int           `json:"answers,omitempty"` // Messages[n-1], if it is a response
	Partitions []int         `json:"partitions,omitempty"`
	Text       string        `json:"text,omitempty"`
	Bytes      int           `json:"bytes"`
	Cause      Cause         `json:"cause,omitempty"`
}

// Fate is what became of a message; none while it is on its way.
type Fate string

// The fates.
const (
	Arrived Fate = "arrived"
	Late    Fate = "late" // later than a network does at which nothing is wrong
	Lost    Fate = "lost"
)

// Fault is something that the simulator did to the cluster.
type Fault struct {
	Name  string        `json:"name"`
	N     uint64        `json:"n"` // which of its name it is, from 0
	At    clock.Instant `json:"at"`
	Until clock.Instant `json:"until,omitempty"` // 0 if it did not last
	Hosts []int         `json:"hosts,omitempty"`
	Text  string        `json:"text,omitempty"`
}

// Operation is what a client asked for and what it was told.
type Operation struct {
	Host      int           `json:"host"`
	Client    int           `json:"client"`
	Kind      string        `json:"kind"`
	Partition int           `json:"partition"` // or -1
	At        clock.Instant `json:"at"`
	Until     clock.Instant `json:"until,omitempty"` // when it was told, or gave up
	Outcome   string        `json:"outcome,omitempty"`
	Text      string        `json:"text"`
	// Messages are Messages[n] that carried it.
	Messages []int `json:"messages,omitempty"`
	// Order names those, from 1, that the judge has ordered together. Place is its place
	// among them, from 1, and Point when it may have taken effect; or Place is -1: no order
	// explains it.
	Order int           `json:"order,omitempty"`
	Place int           `json:"place,omitempty"`
	Point clock.Instant `json:"point,omitempty"`
}

// Line is what a node logs, or a rare path that it took.
type Line struct {
	Host  int           `json:"host"` // or -1
	At    clock.Instant `json:"at"`
	Level string        `json:"level"`
	Text  string        `json:"text"`
}

// Verdict is how the run ended. If it is not ok, Check was not true, or not in time,
// and what follows says of what.
type Verdict struct {
	Verdict    string        `json:"verdict"`
	At         clock.Instant `json:"at"`
	Check      string        `json:"check,omitempty"`
	Text       string        `json:"text,omitempty"`
	Partition  int           `json:"partition"` // that matters most
	Hosts      []int         `json:"hosts,omitempty"`
	Operations []int         `json:"operations,omitempty"`
	Cause      Cause         `json:"cause,omitempty"`
}
