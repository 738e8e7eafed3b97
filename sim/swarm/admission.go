package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// Admission limits the requests of every node. Zero selects the
// production default.
type Admission struct {
	// MemoryBytes is the memory that all requests share.
	MemoryBytes int64
	// InFlight is how many requests of one connection may await a response.
	InFlight int64
	// FrameMillis is how long a started request may take to arrive.
	FrameMillis int64
	// WindowBytes is the window of a follower's streams. Four times as much may wait for its disks.
	WindowBytes int64
	// SliceItems is how many items a node's long tasks visit in one event.
	SliceItems int64
}

func drawAdmission(seed uint64) Admission {
	rng := kernel.Stream(seed, "swarm admission")
	a := Admission{MemoryBytes: pick(rng, 0, 0, 128<<10, 256<<10), InFlight: pick(rng, 0, 0, 2, 4)}
	if a.MemoryBytes > 0 {
		a.FrameMillis = pick(rng, 500, 2000) // an abandoned request holds its memory that long
	}
	a.WindowBytes = pick(rng, 0, 0, 4<<10, 32<<10)
	a.SliceItems = pick(rng, 0, 1, 3, 20)
	return a
}
