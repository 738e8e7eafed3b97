package fault

import "github.com/pawlbroker/pawl/sim/swarm"

// injectAtCall arms a fault for the file-system call or packet that its plan names (plan.Fault.Call, counted
// from 1). Disk faults hit the target's first disk. The random number passed to the disk selects how much of
// an interrupted write or failed sync takes effect.
func injectAtCall(f *occurrence) {
	p := f.planned()
	disk := f.target.Disk
	switch p.Kind {
	case swarm.Power:
		// CutPowerAt counts calls from 0. CrashVariant keys the random choice of the unsynced data that
		// survives, so each pair of call and occurrence number gets its own.
		disk.CutPowerAt(p.Call-1, f.rng.Uint64())
		f.target.CrashVariant = uint64(p.Call)<<16 + p.N
	case swarm.SyncError:
		disk.FailSync(p.Call, f.rng.Uint64(), f.rng.IntN(2) == 0) // half the time the cache drops the data too
	case swarm.SyncFull:
		disk.FillSync(p.Call, f.rng.Uint64())
	case swarm.DiskFull:
		f.target.DiskWasFull = true // allows the node to stop for lack of space
		disk.FillAt(p.Call)
	case swarm.ReadError:
		disk.FailRead(p.Call)
	case swarm.WriteError:
		disk.FailWrite(p.Call, f.rng.Uint64())
	case swarm.Reset:
		f.cluster.Net.ResetAt(p.Call)
	}
}

// addCalls adds sign times the disks' and the network's call counters to Calls. It is called with -1
// when the load starts and with +1 when it ends, which leaves the calls made under load.
func (in *Injector) addCalls(sign int64) {
	for i, m := range in.cluster.Machines {
		calls := &in.Calls[i]
		stats := m.Disk.Stats()
		calls[swarm.Power] += sign * stats.Calls
		calls[swarm.SyncError] += sign * stats.Syncs
		calls[swarm.SyncFull] += sign * stats.Syncs
		calls[swarm.ReadError] += sign * stats.Reads
		calls[swarm.WriteError] += sign * stats.Writes
		calls[swarm.DiskFull] += sign * stats.Writes
	}
	in.Calls[0][swarm.Reset] += sign * in.cluster.Net.Delivered() // packets are counted for the whole network
}
