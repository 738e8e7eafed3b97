package dev

import (
	"errors"
	"os/exec"
	"time"

	"github.com/pawlbroker/pawl/workloads/chaos/peerproxy"
)

// This file implements `pawl dev --chaos`, which repeats a cycle: wait until all nodes are ready, wait for a
// random delay, inject a fault into one node, wait for the fault's duration, and restore the node. A fault
// kills, stops or pauses the node's process, or partitions it from the other nodes.
//
// There is no goroutine here. The event loop, cluster.run, waits on chaos.timer among its other events, and
// calls advance after each event.

// chaosPhase is the step of the fault cycle. The phases follow each other in this order, and then repeat.
type chaosPhase int

const (
	awaitingNodes chaosPhase = iota // until all running nodes are ready
	awaitingFault                   // until the fault's delay has passed
	faultActive                     // until its duration has passed
)

// chaos is the state of the cycle. The zero value injects no faults.
type chaos struct {
	schedule *schedule
	network  *peerproxy.Network

	phase chaosPhase
	fault fault            // the next, current or last one
	timer <-chan time.Time // ends the delay or the fault; cluster.run sets it to nil when it fires
}

// advance moves to the next phase if the current one is over. launch starts the node with the given index.
func (ch *chaos) advance(c *cluster, launch func(node int)) {
	if ch.schedule == nil {
		return
	}
	// target is nil if the fault's node is not running.
	target := c.running[ch.fault.node]
	switch {
	case c.stopping: // a paused or partitioned node must be able to shut down
		ch.endFault(target)
	case ch.timer != nil: // the delay or the fault is not over yet
	case ch.phase == awaitingFault && target != nil:
		c.log.printf("chaos: %v", ch.fault)
		ch.inject(target)
		ch.phase = faultActive
		ch.timer = time.After(ch.fault.duration)
	case ch.phase == awaitingFault: // the node has exited for another reason
		ch.phase = awaitingNodes
	// The fault's duration has passed. A node that was killed or stopped is restarted only after its process
	// has exited. endFault returns the phase to awaitingNodes.
	case ch.phase == faultActive && (target == nil || !ch.fault.endsProcess()):
		c.log.printf("chaos: restore node %d", ch.fault.node+1)
		ch.endFault(target)
		if ch.fault.endsProcess() {
			launch(ch.fault.node)
		}
	}
	if ch.phase == awaitingNodes && !c.stopping && c.allReady() {
		ch.fault = ch.schedule.next()
		ch.phase = awaitingFault
		ch.timer = time.After(ch.fault.delay)
	}
}

func (ch *chaos) inject(target *process) {
	switch ch.fault.kind {
	case killFault:
		target.kill()
	case stopFault:
		target.stop()
	case pauseFault:
		target.cmd.Process.Signal(pauseSignal)
	case partitionFault:
		ch.network.Partition(ch.fault.node + 1) // a node's id is its index plus 1
	}
}

// endFault ends a pause or a partition, and returns to the phase awaitingNodes. target is nil if the node is
// down.
func (ch *chaos) endFault(target *process) {
	if ch.fault.kind == pauseFault && target != nil {
		target.cmd.Process.Signal(resumeSignal)
	}
	ch.network.Heal()
	ch.phase, ch.timer = awaitingNodes, nil
}

// willRestart reports whether a node is down, or going down, only for the current fault.
func (ch *chaos) willRestart() bool { return ch.phase == faultActive && ch.fault.endsProcess() }

// causedExit reports whether exit is the result of a fault, and so is not an error. That is so if a fault
// is killing or stopping that node. It is also so if the cluster is stopping and that node dies of a signal:
// a process that is just restarting or exiting may have no handler for the request to stop.
func (ch *chaos) causedExit(exit processExit, stopping bool) bool {
	if exit.node != ch.fault.node {
		return false
	}
	exitErr, ok := errors.AsType[*exec.ExitError](exit.err)
	signalled := ok && !exitErr.Exited()
	return ch.willRestart() || stopping && ch.fault.endsProcess() && signalled
}
