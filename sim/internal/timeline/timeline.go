// Package timeline records the timeline of a simulated run: node and replica states, messages,
// disk jobs, faults and client operations. A Timeline holds them, a Recorder appends to it
// during the run, and a Streamer sends it in increments. Package report renders it. The timeline ends with
// the run's Verdict, which locates the failure, if there is one.
//
// Entries refer to messages and jobs by a Cause: n+1 stands for Messages[n], -(n+1) for Jobs[n], and 0
// for neither. Nodes are identified by their host index, which is the node id minus 1.
package timeline

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Timeline is the timeline of one run. Entries refer to each other by their indexes in these
// lists. Hosts lists the nodes first and then the client machines (h0, h1, …). The lists are appended
// to in time order, and an entry changes only to record how it ended.
//
// timeline.js in package report reads its JSON form.
type Timeline struct {
	Seed  uint64   `json:"seed"`
	Nodes int      `json:"nodes"`
	Hosts []string `json:"hosts"`
	// Partitions holds the partition names. The first is the metadata log, whose leader is
	// the controller and whose leader epoch is the Raft term.
	Partitions []string        `json:"partitions"`
	Lives      []ProcessChange `json:"lives"` // the state changes of the nodes' processes
	Metadata   []Metadata      `json:"metadata"`
	Replicas   []Replica       `json:"replicas"`
	Disks      []Disk          `json:"disks"`
	Jobs       []Job           `json:"jobs"`
	Messages   []Message       `json:"messages"`
	Faults     []Fault         `json:"faults"`
	Operations []Operation     `json:"operations"`
	Lines      []Line          `json:"lines"`
	Verdict    Verdict         `json:"verdict"`
	Run        Run             `json:"run,omitzero"`
	// Separate is the timeline of another cluster of the run, such as a script's, if the run failed there.
	Separate *Timeline `json:"-"`
}

// Run describes the configuration and the phases of a run. It is set when the run has ended.
type Run struct {
	// Cluster says which cluster a Timeline.Separate shows, as in "a script's cluster".
	Cluster string `json:"cluster,omitempty"`
	// Settings is the text form of the run's configuration, of which the next three fields are a part.
	Settings    string `json:"settings"`
	Voters      int    `json:"voters"`
	Replication int    `json:"replication"`
	MinISR      int    `json:"minISR"`
	// Clients names the clients that were active during the load phase.
	Clients []string `json:"clients"`
	// LoadStart and LoadEnd bound the phase with clients and faults. They are 0 if it never began.
	LoadStart      clock.Instant `json:"loadStart"`
	LoadEnd        clock.Instant `json:"loadEnd"`
	LivenessWaived bool          `json:"livenessWaived"` // faults destroyed so much that progress was not required
	// ChecksOff describes the checks that were off, if any. DesignCheck says that the check that failed is part of
	// pawl's design, and not a promise to clients.
	ChecksOff   string `json:"checksOff,omitempty"`
	DesignCheck bool   `json:"designCheck,omitempty"`
	// Command repeats the run. The caller of the simulator sets it, if there is one.
	Command string `json:"command"`
	// The caller also sets the results of a measured run. Outcome is a scenario's, in one sentence.
	Measured string  `json:"measured,omitempty"`
	Outcome  string  `json:"outcome,omitempty"`
	Tables   []Table `json:"tables,omitempty"`
}

// Table is a table of a report.
type Table struct {
	Title   string     `json:"title"`
	Heading []string   `json:"heading"`
	Rows    [][]string `json:"rows"`
}

// Cause identifies the event that a node was handling when it acted: n > 0 is
// Messages[n-1], -n is the result of Jobs[n-1], and 0 is neither, such as a timer.
type Cause int

// ProcessChange is a state change of a node's process.
type ProcessChange struct {
	Node  int           `json:"node"`
	At    clock.Instant `json:"at"`
	State State         `json:"state"`
	Text  string        `json:"text,omitempty"` // the reason
}

// State is the state of a node's process.
type State string

// The process states.
const (
	Down       State = "down"
	Recovering State = "recovering" // running, but not ready to serve
	Serving    State = "serving"
	Stopping   State = "stopping" // shutting down on request
	Paused     State = "paused"   // suspended without notice
)

// Metadata is a partition's state in the cluster metadata. At is when the first node
// applied it.
type Metadata struct {
	Partition int           `json:"partition"`
	At        clock.Instant `json:"at"`
	Leader    int           `json:"leader"` // host index, or -1
	Epoch     int64         `json:"epoch"`
	Replicas  []int         `json:"replicas"` // host indexes; empty once the partition is deleted
	ISR       []int         `json:"isr"`
	MinISR    int           `json:"minISR,omitempty"`
	Configs   []string      `json:"-"` // those that the topic overrides, as name=value
	ELR       []int         `json:"elr,omitempty"`
	Restarted []int         `json:"restarted,omitempty"` // members of the ELR that have restarted
	// Adding and Removing are the replicas that a reassignment adds and removes.
	Adding   []int `json:"adding,omitempty"`
	Removing []int `json:"removing,omitempty"`
}

// Replica is a node's own view of its replica of a partition, from At until the next such
// entry.
type Replica struct {
	Node      int           `json:"node"`
	Partition int           `json:"partition"`
	At        clock.Instant `json:"at"`
	Leads     bool          `json:"leads,omitempty"`
	Epoch     int64         `json:"epoch"`
	// For the metadata log, HighWatermark, OnDisk and LogEnd are all the node's applied
	// offset.
	LogStart      int64  `json:"logStart,omitempty"`
	HighWatermark int64  `json:"highWatermark,omitempty"`
	OnDisk        int64  `json:"onDisk,omitempty"` // end of the synced records
	LogEnd        int64  `json:"logEnd"`
	Corruption    string `json:"damage,omitempty"` // the error that took the log offline
	Cause         Cause  `json:"cause,omitempty"`
	// LastEpochs ends with the log's latest leader epochs. Unused entries have no epoch.
	LastEpochs [4]storage.EpochStart `json:"-"`
	// For the metadata log, Vote is the id of the node that got the vote of this term, or 0, and LastIndex
	// the index of the last Raft entry.
	Vote      int   `json:"-"`
	LastIndex int64 `json:"-"`
}

// SetEpochs fills LastEpochs from all epochs of the log. Those of a tiered replica may begin after LogStart.
func (r *Replica) SetEpochs(epochs []storage.EpochStart) {
	skipped := len(epochs) - len(r.LastEpochs)
	for i := range r.LastEpochs {
		r.LastEpochs[i] = storage.EpochStart{Epoch: record.NoEpoch}
		if skipped+i >= 0 {
			r.LastEpochs[i] = epochs[skipped+i]
		}
	}
}

// Disk is a node's disk usage in bytes from At on. Pending bytes are only in the page
// cache.
type Disk struct {
	Node    int           `json:"node"`
	At      clock.Instant `json:"at"`
	Durable int64         `json:"durable"`
	Pending int64         `json:"pending"`
}

// Job is a disk job, submitted At and completed Until.
type Job struct {
	Node       int           `json:"node"`
	At         clock.Instant `json:"at"`
	Shown      clock.Instant `json:"shown,omitempty"` // when its data became readable, before the sync
	Until      clock.Instant `json:"until,omitempty"`
	Kind       string        `json:"kind"`
	Partitions []int         `json:"partitions,omitempty"`
	Text       string        `json:"text,omitempty"`
	Bytes      int           `json:"bytes,omitempty"`
	Error      string        `json:"error,omitempty"`
	Cause      Cause         `json:"cause,omitempty"`
}

// Message is a request or a response, sent At.
type Message struct {
	From       int           `json:"from"`
	To         int           `json:"to"`
	At         clock.Instant `json:"at"`
	Until      clock.Instant `json:"until,omitempty"` // when it arrived or was lost
	Fate       Delivery      `json:"fate,omitempty"`
	Kind       string        `json:"kind"`              // Kafka's name of the API
	Answers    int           `json:"answers,omitempty"` // for a response, the request is Messages[Answers-1]
	Partitions []int         `json:"partitions,omitempty"`
	Text       string        `json:"text,omitempty"`
	Bytes      int           `json:"bytes"`
	Client     string        `json:"client,omitempty"` // the name of the client at one end, if that is no node
	Groups     []string      `json:"-"`
	Conn       uint64        `json:"-"` // the id of its connection
	Cause      Cause         `json:"cause,omitempty"`
}

// Delivery is the delivery outcome of a message. It is empty while the message is in transit.
type Delivery string

// The delivery outcomes.
const (
	Arrived Delivery = "arrived"
	Late    Delivery = "late" // arrived after more than Config.MaxDelay
	Lost    Delivery = "lost"
)

// Fault is a fault that the simulator injected.
type Fault struct {
	Name  string        `json:"name"`
	N     uint64        `json:"n"` // counts the faults of this name, from 0
	At    clock.Instant `json:"at"`
	Until clock.Instant `json:"until,omitempty"` // 0 for an instantaneous fault
	Hosts []int         `json:"hosts,omitempty"`
	Text  string        `json:"text,omitempty"`
	// CutOff has the nodes that a network partition separates from the rest. Hosts then has both ends of its links.
	CutOff []int `json:"cutOff,omitempty"`
}

// Operation is a client operation and its result.
type Operation struct {
	Host      int           `json:"host"`
	Client    int           `json:"client"`
	Kind      string        `json:"kind"`
	Partition int           `json:"partition"` // -1 if there is none
	At        clock.Instant `json:"at"`
	Until     clock.Instant `json:"until,omitempty"` // when it returned or the client gave up
	Outcome   string        `json:"outcome,omitempty"`
	Text      string        `json:"text"`
	// Messages holds the indexes of its requests and responses in Timeline.Messages.
	Messages []int `json:"messages,omitempty"`
	// Order is the number, from 1, of the window in which the operation was checked, or 0 if it is in none. A
	// window is a part of the history that the linearizability checker checks separately.
	Order int `json:"order,omitempty"`
	// Place is the operation's position, from 1, in the linearization of its window. It is 0 if the operation
	// has none, and -1 if it is part of a violation.
	Place int `json:"place,omitempty"`
	// Point is a time at which the operation can have taken effect in that linearization.
	Point clock.Instant `json:"point,omitempty"`
}

// The values of Line.Level besides those of a node's log.
const (
	LevelAction = "action" // of a script, a scenario or a simulated operator
	LevelBroker = "broker" // the host's store is opened, or its registration changes
)

// Line is a log line, a coverage point or a note of the simulator.
type Line struct {
	Host  int           `json:"host"` // -1 for the simulator itself
	At    clock.Instant `json:"at"`
	Level string        `json:"level"`
	Text  string        `json:"text"`
}

// Verdict is the result of the run. Unless it is "ok", Check names the check that failed or
// timed out, and the later fields locate the failure.
type Verdict struct {
	Verdict    string        `json:"verdict"`
	At         clock.Instant `json:"at"`
	Check      string        `json:"check,omitempty"`
	Text       string        `json:"text,omitempty"`
	Partition  int           `json:"partition"` // the most relevant one
	Hosts      []int         `json:"hosts,omitempty"`
	Operations []int         `json:"operations,omitempty"`
	Offsets    []int64       `json:"offsets,omitempty"` // those of Partition that the check names
	Cause      Cause         `json:"cause,omitempty"`
	// Request and Marked are the request and the time that the check names as the cause, or 0.
	Request Cause         `json:"request,omitempty"`
	Marked  clock.Instant `json:"marked,omitempty"`
}
