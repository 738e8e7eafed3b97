package swarm

import "github.com/pawlbroker/pawl/sim/internal/faultspec"

// Fault is a kind of fault that the run's schedule can have: one of the constants
// below, or a fault that package sim registers by name. Faults lists them all.
type Fault int

// The enumerated faults. The list is closed: sim/README.md explains how to add a fault.
const (
	Kill       Fault = iota // the process is killed; the page cache survives
	Power                   // power fails between two file system calls, or during a write
	Restart                 // the process shuts down cleanly and restarts
	SyncError               // a sync fails, and its unwritten data is lost
	ReadError               // a read fails
	WriteError              // a write fails after writing a prefix
	DiskFull                // the disk is temporarily full
	SlowDisk                // the disk is temporarily slow
	BitRot                  // a durable bit flips
	BadSector               // a durable sector becomes unreadable
	Reset                   // a connection is reset
	HalfOpen                // one direction of a link is temporarily blocked
	Cut                     // both directions of a link are temporarily blocked
	SlowLink                // a link is temporarily slow
	LostReply               // a response is lost with its connection
	Pause                   // the process is paused
	WallStep                // the wall clock jumps

	// Isolate to KillAll need more than one node.

	Isolate   // a leader is cut off from the other nodes
	Partition // the network splits into two parts
	Bridge    // only some nodes can reach all others
	OneWay    // traffic between two nodes is blocked in one direction
	PeerReset // a connection between two nodes is reset
	SlowPeer  // the link between two nodes is temporarily slow
	Rolling   // a rolling restart
	LongPause // a process is paused for longer than its session timeout
	Drift     // a clock changes its rate, within the bound that leases assume
	Wipe      // a node restarts with an empty disk

	ExcessiveDrift // a clock drifts beyond the bound that leases assume
	Blackout       // all nodes lose power at once
	KillAll        // all processes are killed at once

	// The remaining faults also apply to a single node, except Late, Absence, Rollback and
	// FileCorruption.

	KillAgain  // a process is killed, and so are its successors during startup
	Throttle   // a process temporarily gets only a share of the CPU time
	Suspend    // a process is paused, and its monotonic clock stops too
	HungDisk   // disk operations temporarily do not complete
	SyncFull   // a sync fails for lack of space
	NameError  // creating, removing, renaming or listing files fails
	ReadOnly   // the file system is temporarily read-only
	NoFiles    // opening files temporarily fails
	LostWrite  // a durable sector was never written
	StrayWrite // a durable sector was overwritten with another
	BlackHole  // large packets are temporarily dropped
	NarrowLink // a link's bandwidth is temporarily low
	Flap       // a link is blocked intermittently
	Refuse     // a node temporarily rejects new connections
	ResetAll   // all connections of a node are reset

	HealPeriod // all faults are healed until the clients' pending operations complete

	Late // one message between nodes is delayed, with all those behind it

	Absence // all faults are healed, but one node stays away

	Rollback       // a data directory, or one of its files, is replaced by an earlier copy
	FileCorruption // a file is truncated, emptied, removed or modified while its node is down

	FaultKinds // the number of enumerated faults
)

// enumeratedSpecs says when a run has each fault. One in OneIn seeds enables it, and draws the mean interval between
// its occurrences from IntervalsMillis. An OptIn fault must be requested by name. Destroys marks the faults that destroy
// durable data, and OfLinks those that affect network links rather than a machine.
var enumeratedSpecs = [FaultKinds]faultspec.Spec{
	Kill:           {Name: "kill", OneIn: 3, IntervalsMillis: []int64{100, 300, 600, 1500}},
	Power:          {Name: "power", OneIn: 3, IntervalsMillis: []int64{100, 300, 600, 1500}},
	Restart:        {Name: "restart", OneIn: 3, IntervalsMillis: []int64{100, 300, 600, 1500}},
	SyncError:      {Name: "sync-error", OneIn: 3, IntervalsMillis: []int64{600, 1500, 4000}},
	ReadError:      {Name: "read-error", OneIn: 3, IntervalsMillis: []int64{600, 1500, 4000}},
	WriteError:     {Name: "write-error", OneIn: 3, IntervalsMillis: []int64{600, 1500, 4000}},
	DiskFull:       {Name: "disk-full", OneIn: 3, IntervalsMillis: []int64{100, 300, 600, 1500}},
	SlowDisk:       {Name: "slow-disk", OneIn: 3, IntervalsMillis: []int64{100, 300, 600, 1500}},
	BitRot:         {Name: "bit-rot", OneIn: 3, IntervalsMillis: []int64{600, 1500, 4000}, Destroys: true},
	BadSector:      {Name: "bad-sector", OneIn: 3, IntervalsMillis: []int64{600, 1500, 4000}, Destroys: true},
	Reset:          {Name: "reset", OneIn: 3, IntervalsMillis: []int64{50, 150, 500}},
	HalfOpen:       {Name: "half-open", OneIn: 3, IntervalsMillis: []int64{100, 300, 600, 1500}, OfLinks: true},
	Cut:            {Name: "cut", OneIn: 3, IntervalsMillis: []int64{100, 300, 600, 1500}, OfLinks: true},
	SlowLink:       {Name: "slow-link", OneIn: 3, IntervalsMillis: []int64{100, 300, 600, 1500}, OfLinks: true},
	LostReply:      {Name: "lost-reply", OneIn: 3, IntervalsMillis: []int64{50, 150, 500}},
	Pause:          {Name: "pause", OneIn: 3, IntervalsMillis: []int64{100, 300, 600, 1500}},
	WallStep:       {Name: "wall-step", OneIn: 3, IntervalsMillis: []int64{100, 300, 600, 1500}},
	Isolate:        {Name: "isolate", OneIn: 3, IntervalsMillis: []int64{300, 1000, 3000}, NeedsPeers: true, OfLinks: true},
	Partition:      {Name: "partition", OneIn: 3, IntervalsMillis: []int64{300, 1000, 3000}, NeedsPeers: true, OfLinks: true},
	Bridge:         {Name: "bridge", OneIn: 3, IntervalsMillis: []int64{300, 1000, 3000}, NeedsPeers: true, OfLinks: true},
	OneWay:         {Name: "one-way", OneIn: 3, IntervalsMillis: []int64{300, 1000, 3000}, NeedsPeers: true, OfLinks: true},
	PeerReset:      {Name: "peer-reset", OneIn: 3, IntervalsMillis: []int64{100, 300, 1000}, NeedsPeers: true},
	SlowPeer:       {Name: "slow-peer", OneIn: 3, IntervalsMillis: []int64{300, 1000, 3000}, NeedsPeers: true, OfLinks: true},
	Rolling:        {Name: "rolling", OneIn: 3, IntervalsMillis: []int64{2000, 5000}, NeedsPeers: true},
	LongPause:      {Name: "long-pause", OneIn: 3, IntervalsMillis: []int64{2000, 5000}, NeedsPeers: true},
	Drift:          {Name: "drift", OneIn: 3, IntervalsMillis: []int64{300, 1000, 3000}, NeedsPeers: true},
	Wipe:           {Name: "wipe", OneIn: 3, IntervalsMillis: []int64{2000, 5000}, NeedsPeers: true, Destroys: true},
	ExcessiveDrift: {Name: "clock-beyond", OneIn: 3, IntervalsMillis: []int64{300, 1000, 3000}, OptIn: true, NeedsPeers: true},
	Blackout:       {Name: "blackout", OneIn: 6, IntervalsMillis: []int64{2000, 5000}, NeedsPeers: true},
	KillAll:        {Name: "kill-all", OneIn: 6, IntervalsMillis: []int64{2000, 5000}, NeedsPeers: true},
	KillAgain:      {Name: "kill-again", OneIn: 6, IntervalsMillis: []int64{600, 1500, 4000}},
	Throttle:       {Name: "throttle", OneIn: 6, IntervalsMillis: []int64{300, 1000, 3000}},
	Suspend:        {Name: "suspend", OneIn: 6, IntervalsMillis: []int64{2000, 5000}, OptIn: true},
	HungDisk:       {Name: "hung-disk", OneIn: 6, IntervalsMillis: []int64{2000, 5000}},
	SyncFull:       {Name: "sync-full", OneIn: 6, IntervalsMillis: []int64{600, 1500, 4000}},
	NameError:      {Name: "name-error", OneIn: 6, IntervalsMillis: []int64{600, 1500, 4000}},
	ReadOnly:       {Name: "read-only", OneIn: 6, IntervalsMillis: []int64{600, 1500, 4000}},
	NoFiles:        {Name: "no-files", OneIn: 6, IntervalsMillis: []int64{600, 1500, 4000}},
	LostWrite:      {Name: "lost-write", OneIn: 6, IntervalsMillis: []int64{600, 1500, 4000}, Destroys: true},
	StrayWrite:     {Name: "stray-write", OneIn: 6, IntervalsMillis: []int64{600, 1500, 4000}, Destroys: true},
	BlackHole:      {Name: "black-hole", OneIn: 6, IntervalsMillis: []int64{300, 1000, 3000}, OfLinks: true},
	NarrowLink:     {Name: "narrow-link", OneIn: 6, IntervalsMillis: []int64{300, 1000, 3000}, OfLinks: true},
	Flap:           {Name: "flap", OneIn: 6, IntervalsMillis: []int64{300, 1000, 3000}, OfLinks: true},
	Refuse:         {Name: "refuse", OneIn: 6, IntervalsMillis: []int64{300, 1000, 3000}},
	ResetAll:       {Name: "reset-all", OneIn: 6, IntervalsMillis: []int64{300, 1000, 3000}},
	HealPeriod:     {Name: "respite", OneIn: 3, IntervalsMillis: []int64{500, 2000, 5000}},
	Late:           {Name: "late", OneIn: 6, IntervalsMillis: []int64{50, 150, 500}, NeedsPeers: true},
	Absence:        {Name: "absence", OneIn: 6, IntervalsMillis: []int64{2000, 5000}, NeedsPeers: true},
	Rollback:       {Name: "rollback", OneIn: 3, IntervalsMillis: []int64{600, 1500, 4000}, NeedsPeers: true, Destroys: true, AltersFiles: true},
	FileCorruption: {Name: "file-damage", OneIn: 3, IntervalsMillis: []int64{600, 1500, 4000}, NeedsPeers: true, Destroys: true, AltersFiles: true},
}
