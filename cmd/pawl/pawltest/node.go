package pawltest

import (
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/pawlbroker/pawl/broker/standalone"
)

// Node is one broker. It keeps its address and data across restarts.
type Node struct {
	cluster  *Cluster
	id       int
	addr     string
	dataDir  string
	settings []string // key=value

	broker     *standalone.Broker // nil while the node is down
	unpause    func(kill bool)    // non-nil while it is paused
	inMinority bool               // a partition separates it from the quorum

	latest atomic.Pointer[standalone.Broker] // the last broker that started, for dialers
}

// ID returns the broker id. Ids start at 1.
func (n *Node) ID() int32 { return int32(n.id) }

// Addr returns the client listener as host:port.
func (n *Node) Addr() string { return n.addr }

// Kill stops the node like SIGKILL: connections close, pending requests get no
// response and leadership is not handed over. It does nothing if the node is down.
func (n *Node) Kill() {
	if n.broker != nil {
		n.Pause()
		n.unpause(true) // kill the paused broker, as in a crash
		n.markStopped(n.broker.Wait())
	}
}

// Stop shuts the node down like SIGTERM, handing over leadership first. It does nothing
// if the node is down.
func (n *Node) Stop() {
	if n.broker != nil {
		n.Resume()
		n.markStopped(n.broker.Shutdown())
	}
}

// Restart starts the node again, after killing it if it is running. It waits until the
// node serves clients, unless other faults leave it without a quorum.
func (n *Node) Restart() {
	c := n.cluster
	c.t.Helper()
	n.Kill()
	c.must(n.start())
	if n.available() && 2*len(c.availableNodes()) > len(c.nodes) {
		c.await(n.checkReady)
	}
}

// Pause freezes the node like SIGSTOP: it accepts connections but responds to nothing.
// It does nothing if the node is down or paused.
func (n *Node) Pause() {
	if n.broker != nil && n.unpause == nil {
		n.unpause = n.broker.Pause()
	}
}

// Resume continues the node if it is paused.
func (n *Node) Resume() {
	if n.unpause != nil {
		const kill = false
		n.unpause(kill)
		n.unpause = nil
	}
}

func (n *Node) start() error {
	log := slog.New(slog.NewTextHandler(&n.cluster.log, nil)).With(slog.Int("broker", n.id))
	cfg, err := loadConfig(n.settings, log)
	if err != nil {
		return err
	}
	// The path is set directly, because it contains the test's name, which log.dirs would split at any comma.
	cfg.DataDir = n.dataDir
	if memory := n.cluster.memory; memory != nil {
		memory.configure(&cfg, n.id)
	}
	if n.broker, err = standalone.Start(cfg, log); err != nil {
		return err
	}
	n.latest.Store(n.broker)
	return nil
}

func (n *Node) markStopped(err error) {
	n.broker, n.unpause = nil, nil
	if err != nil {
		n.cluster.t.Errorf("pawltest: node %d failed: %v", n.id, err)
	}
}

// checkRunning returns an error if the node has stopped on its own.
func (n *Node) checkRunning() error {
	if n.broker == nil {
		return nil
	}
	select {
	case <-n.broker.Done():
		return fmt.Errorf("node %d stopped: %w", n.id, n.broker.Wait())
	default:
		return nil
	}
}

// available reports whether the node is free of injected faults.
func (n *Node) available() bool { return n.broker != nil && n.unpause == nil && !n.inMinority }

func (n *Node) checkReady() error {
	if reason := n.broker.NotReady(); reason != "" {
		return fmt.Errorf("node %d is not ready: %s", n.id, reason)
	}
	return nil
}
