package scenario

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/sim/internal/checker/liveness"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/simnet"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// probeAvailability runs a random subset of the scenarios that use a probe client (liveness.Prober), which has a topic
// of its own and checks every response. Running all of them every time would dominate the cost of a run. None runs if
// liveness is waived, which means that the run has failed or that faults have destroyed more than the cluster can
// repair.
func probeAvailability(e *env) {
	if e.LivenessWaived() {
		return
	}
	if e.AnyCorrupted() { // the disk is about to be replaced, which moves leaders
		e.RunUntil(cluster.HealLimit, func() bool { return !e.AnyCorrupted() })
		e.AwaitConvergence()
	}
	rng := e.Kernel.Stream("asked")
	// m is the node to take down. Half the time it is the controller.
	m := e.Machines[rng.IntN(len(e.Machines))]
	if controller := e.Controller(); controller != nil && rng.IntN(2) == 0 {
		m = controller
	}
	if e.runs(swarm.ProbeAPIs, rng.IntN(2) == 0) {
		exerciseAPIs(e, rng)
	}
	if e.runs(swarm.OneNodeDown, rng.IntN(3) == 0 && !e.shouldSkip("one node down")) {
		oneNodeDown(e, m, rng)
	}
	if e.runs(swarm.MajorityDown, rng.IntN(4) == 0 && !e.shouldSkip("majority down")) {
		majorityDown(e, rng)
	}
	if e.runs(swarm.Leaks, rng.IntN(4) == 0 && !e.shouldSkip("leaks")) {
		findLeaks(e)
	}
}

// exerciseAPIs checks that requests take effect and that the describe APIs are accurate.
func exerciseAPIs(e *env, rng *rand.Rand) {
	probe := e.newProbe()
	probe.CreateTopic()
	probe.RunRandomProbes() // add a partition, write, and call a random half of the APIs
	resetPeerConnections(e, probe)
	fillFollowerDisk(e, probe)
	probe.DeleteTopic()
	e.newProbe().CheckAutoCreate() // auto-create a topic
	other := e.newProbe()
	switch rng.IntN(4) {
	case 0:
		e.AwaitConvergence()           // placement skips fenced brokers
		other.CheckBalancedPlacement() // one topic's leaders must be balanced
	case 1:
		other.CheckSmallTopicPlacement() // small topics must not all land on one broker
	case 2:
		other.RemoveAndAddVoter() // remove a voter and add it again
	}
	e.AwaitConvergence()
	if !e.LivenessWaived() {
		probe.ElectPreferredLeaders(actualState(e))
		probe.CheckDescribeAPIs(actualState(e))
	}
}

// resetPeerConnections checks that replication resumes on new connections.
func resetPeerConnections(e *env, probe *liveness.Prober) {
	for _, m := range e.Machines {
		for _, id := range e.Net.Open(m.Host(), simnet.PeerPort) {
			e.Net.Reset(id)
		}
	}
	probe.Write()
	probe.AwaitAssignment() // all replicas must be in sync
}

// fillFollowerDisk checks that a follower resumes after a briefly full disk, without
// having to leave the ISR first.
func fillFollowerDisk(e *env, probe *liveness.Prober) {
	const duration = 300 * time.Millisecond
	// Skip the runs in which producer state expires early. The probe's produce may time out, and its retry is
	// deduplicated only if the broker still has that state.
	if e.LivenessWaived() || e.Config.Cleanup.ProducerExpiryMillis > 0 {
		return
	}
	// The second node, or the only one, gets no free space.
	m := e.Machines[min(1, len(e.Machines)-1)]
	until := e.Kernel.Now().Add(duration)
	m.DiskWasFull = true // allows the node to stop for lack of space
	m.Disk.SetCapacity(m.Disk.Used())
	e.MarkDisturbed(duration)
	// The write blocks while the disk is full, so the probe's wait function must lift the limit (-1).
	probe.Wait = func(limit time.Duration, done func() bool) bool {
		return e.RunUntil(limit, func() bool {
			if e.Kernel.Now() >= until {
				m.Disk.SetCapacity(-1)
			}
			return done()
		})
	}
	probe.Write()
	m.Disk.SetCapacity(-1)
	probe.Wait = e.RunUntil
	e.awaitServing(m.Name + " did not recover from a full disk") // it may have to fetch metadata again
}

// actualState is what the describe APIs must report.
func actualState(e *env) liveness.ActualState {
	return liveness.ActualState{
		Image:      e.Check.Newest,
		Voters:     e.Machines[0].Voters,
		Controller: e.ControllerID,
		Logs: func(n metadata.NodeID) (logs []string) {
			e.Machine(n).Node.Table().Summaries(func(g partition.Summary) {
				logs = append(logs, fmt.Sprintf("%s-%d %d", g.Topic, g.Log.Partition, g.View.Size()))
			})
			return logs
		},
	}
}
