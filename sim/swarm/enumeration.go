package swarm

import "github.com/pawlbroker/pawl/sim/internal/faultspec"

// Fault is a kind of fault that the run's schedule can have: one of the constants
// below, or a fault that package sim registers by name. Faults lists them all.
type Fault int

// The enumerated faults. The list is closed: sim/README.md explains how to add a fault.
const (
	Kill       Fault = iota // the process dies; the page cache stays
	Power                   // the machine dies between two calls of the file system, or within a write
	Restart                 // the process is asked to stop, and is started again
	SyncError               // a sync fails, and what it did not write is lost
	ReadError               // a read fails
	WriteError              // a write fails, after a part of it
	DiskFull                // no room, for a while
	SlowDisk                // everything on disk takes long, for a while
	BitRot                  // a durable bit flips
	BadSector               // a durable sector cannot be read any more
	Reset                   // a connection is reset
	HalfOpen                // one direction of a link is silent, for a while
	Cut                     // both are
	SlowLink                // a link is slow, for a while
	LostReply               // a response is lost with its connection
	Pause                   // the process does not run, for a while
	WallStep                // the wall clock jumps

	// Those from here on need more than one node.

	Isolate   // a node that leads something is cut off from the other nodes
	Partition // the nodes are in two parts that do not hear each other
	Bridge    // only some nodes can hear all others
	OneWay    // a node does not hear another, but is heard
	PeerReset // a connection between two nodes is reset
	SlowPeer  // the way between two nodes is slow, for a while
	Rolling   // one node after another is asked to stop, and is started again
	LongPause // a process does not run for longer than its session lasts
	Drift     // a clock is faster or slower from here on, within the bound
	Wipe      // a node loses its disk, and is started again without

	Beyond   // a clock is faster or slower than the bound that reads rest on
	Blackout // the power goes everywhere at once
	KillAll  // all processes die at once

	// Those from here on do not.

	KillAgain  // a process dies, and those after it while they start
	Throttle   // a process runs for a part of the time only, for a while
	Suspend    // a process does not run, for a while, and its clock stands still
	HungDisk   // nothing on disk ends, for a while
	SyncFull   // a sync finds the disk full
	NameError  // creating, removing, renaming or listing files fails
	ReadOnly   // nothing on disk can be changed, for a while
	NoFiles    // no file can be opened, for a while
	LostWrite  // a durable sector was never written
	StrayWrite // a durable sector was overwritten with another
	BlackHole  // large packets do not get through, for a while
	NarrowLink // every byte takes long, for a while
	Flap       // a link is silent every now and then, for a while
	Refuse     // a node refuses new connections, for a while
	ResetAll   // all connections of a node are reset

	Respite // everything is healed, until everybody has what it waits for

	Late // one message between nodes is on its way for long, and what is behind it

	Absence // everything is healed but for one node, which is away

	Rollback   // a data directory, or one of its files, is replaced by an earlier copy
	FileDamage // a file is cut, emptied, removed or changed while its node is down

	FaultKinds // the number of enumerated faults
)

var enumerated = [FaultKinds]faultspec.Spec{
	Kill:       {Name: "kill", OneIn: 3, IntervalsMillis: []int64{100, 300, 600, 1500}},
	Power:      {Name: "power", OneIn: 3, IntervalsMillis: []int64{100, 300, 600, 1500}},
	Restart:    {Name: "restart", OneIn: 3, IntervalsMillis: []int64{100, 300, 600, 1500}},
	SyncError:  {Name: "sync-error", OneIn: 3, IntervalsMillis: []int64{600, 1500, 4000}},
	ReadError:  {Name: "read-error", OneIn: 3, IntervalsMillis: []int64{600, 1500, 4000}},
	WriteError: {Name: "write-error", OneIn: 3, IntervalsMillis: []int64{600, 1500, 4000}},
	DiskFull:   {Name: "disk-full", OneIn: 3, IntervalsMillis: []int64{100, 300, 600, 1500}},
	SlowDisk:   {Name: "slow-disk", OneIn: 3, IntervalsMillis: []int64{100, 300, 600, 1500}},
	BitRot:     {Name: "bit-rot", OneIn: 3, IntervalsMillis: []int64{600, 1500, 4000}, Destroys: true},
	BadSector:  {Name: "bad-sector", OneIn: 3, IntervalsMillis: []int64{600, 1500, 4000}, Destroys: true},
	Reset:      {Name: "reset", OneIn: 3, IntervalsMillis: []int64{50, 150, 500}},
	HalfOpen:   {Name: "half-open", OneIn: 3, IntervalsMillis: []int64{100, 300, 600, 1500}, OfLinks: true},
	Cut:        {Name: "cut", OneIn: 3, IntervalsMillis: []int64{100, 300, 600, 1500}, OfLinks: true},
	SlowLink:   {Name: "slow-link", OneIn: 3, IntervalsMillis: []int64{100, 300, 600, 1500}, OfLinks: true},
	LostReply:  {Name: "lost-reply", OneIn: 3, IntervalsMillis: []int64{50, 150, 500}},
	Pause:      {Name: "pause", OneIn: 3, IntervalsMillis: []int64{100, 300, 600, 1500}},
	WallStep:   {Name: "wall-step", OneIn: 3, IntervalsMillis: []int64{100, 300, 600, 1500}},
	Isolate:    {Name: "isolate", OneIn: 3, IntervalsMillis: []int64{300, 1000, 3000}, NeedsPeers: true, OfLinks: true},
	Partition:  {Name: "partition", OneIn: 3, IntervalsMillis: []int64{300, 1000, 3000}, NeedsPeers: true, OfLinks: true},
	Bridge:     {Name: "bridge", OneIn: 3, IntervalsMillis: []int64{300, 1000, 3000}, NeedsPeers: true, OfLinks: true},
	OneWay:     {Name: "one-way", OneIn: 3, IntervalsMillis: []int64{300, 1000, 3000}, NeedsPeers: true, OfLinks: true},
	PeerReset:  {Name: "peer-reset", OneIn: 3, IntervalsMillis: []int64{100, 300, 1000}, NeedsPeers: true},
	SlowPeer:   {Name: "slow-peer", OneIn: 3, IntervalsMillis: []int64{300, 1000, 3000}, NeedsPeers: true, OfLinks: true},
	Rolling:    {Name: "rolling", OneIn: 3, IntervalsMillis: []int64{2000, 5000}, NeedsPeers: true},
	LongPause:  {Name: "long-pause", OneIn: 3, IntervalsMillis: []int64{2000, 5000}, NeedsPeers: true},
	Drift:      {Name: "drift", OneIn: 3, IntervalsMillis: []int64{300, 1000, 3000}, NeedsPeers: true},
	Wipe:       {Name: "wipe", OneIn: 3, IntervalsMillis: []int64{2000, 5000}, NeedsPeers: true, Destroys: true},
	Beyond:     {Name: "clock-beyond", OneIn: 3, IntervalsMillis: []int64{300, 1000, 3000}, OptIn: true, NeedsPeers: true},
	Blackout:   {Name: "blackout", OneIn: 6, IntervalsMillis: []int64{2000, 5000}, NeedsPeers: true},
	KillAll:    {Name: "kill-all", OneIn: 6, IntervalsMillis: []int64{2000, 5000}, NeedsPeers: true},
	KillAgain:  {Name: "kill-again", OneIn: 6, IntervalsMillis: []int64{600, 1500, 4000}},
	Throttle:   {Name: "throttle", OneIn: 6, IntervalsMillis: []int64{300, 1000, 3000}},
	Suspend:    {Name: "suspend", OneIn: 6, IntervalsMillis: []int64{2000, 5000}, OptIn: true},
	HungDisk:   {Name: "hung-disk", OneIn: 6, IntervalsMillis: []int64{2000, 5000}},
	SyncFull:   {Name: "sync-full", OneIn: 6, IntervalsMillis: []int64{600, 1500, 4000}},
	NameError:  {Name: "name-error", OneIn: 6, IntervalsMillis: []int64{600, 1500, 4000}},
	ReadOnly:   {Name: "read-only", OneIn: 6, IntervalsMillis: []int64{600, 1500, 4000}},
	NoFiles:    {Name: "no-files", OneIn: 6, IntervalsMillis: []int64{600, 1500, 4000}},
	LostWrite:  {Name: "lost-write", OneIn: 6, IntervalsMillis: []int64{600, 1500, 4000}, Destroys: true},
	StrayWrite: {Name: "stray-write", OneIn: 6, IntervalsMillis: []int64{600, 1500, 4000}, Destroys: true},
	BlackHole:  {Name: "black-hole", OneIn: 6, IntervalsMillis: []int64{300, 1000, 3000}, OfLinks: true},
	NarrowLink: {Name: "narrow-link", OneIn: 6, IntervalsMillis: []int64{300, 1000, 3000}, OfLinks: true},
	Flap:       {Name: "flap", OneIn: 6, IntervalsMillis: []int64{300, 1000, 3000}, OfLinks: true},
	Refuse:     {Name: "refuse", OneIn: 6, IntervalsMillis: []int64{300, 1000, 3000}},
	ResetAll:   {Name: "reset-all", OneIn: 6, IntervalsMillis: []int64{300, 1000, 3000}},
	Respite:    {Name: "respite", OneIn: 3, IntervalsMillis: []int64{500, 2000, 5000}},
	Late:       {Name: "late", OneIn: 6, IntervalsMillis: []int64{50, 150, 500}, NeedsPeers: true},
	Absence:    {Name: "absence", OneIn: 6, IntervalsMillis: []int64{2000, 5000}, NeedsPeers: true},
	Rollback:   {Name: "rollback", OneIn: 3, IntervalsMillis: []int64{600, 1500, 4000}, NeedsPeers: true, Destroys: true, AltersFiles: true},
	FileDamage: {Name: "file-damage", OneIn: 3, IntervalsMillis: []int64{600, 1500, 4000}, NeedsPeers: true, Destroys: true, AltersFiles: true},
}
