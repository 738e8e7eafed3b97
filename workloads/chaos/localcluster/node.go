package localcluster

import (
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/pawlbroker/pawl/broker/server/standalone"
)

// Node is one broker. It keeps its address and data across restarts.
type Node struct {
	ID   int    // from 1
	Addr string // of the client listener

	cluster  *Cluster
	settings []string // key=value

	broker     *standalone.Broker // nil while the node is down
	unpause    func(kill bool)    // non-nil while it is paused
	inMinority bool               // a partition separates it from the quorum

	latest atomic.Pointer[standalone.Broker]
}

// Broker returns the last broker that started. Any goroutine may call it.
func (n *Node) Broker() *standalone.Broker { return n.latest.Load() }

// HasStarted reports whether that broker has begun to serve clients. Any goroutine may call it.
func (n *Node) HasStarted() bool {
	select {
	case <-n.Broker().Ready():
		return true
	default:
		return false
	}
}

// IsDown reports whether the node has been killed or stopped.
func (n *Node) IsDown() bool { return n.broker == nil }

// Kill stops the node like SIGKILL, if it is running. An error means that the broker had failed.
func (n *Node) Kill() error {
	if n.broker == nil {
		return nil
	}
	n.Pause()
	n.unpause(true) // kill the paused broker, as in a crash
	return n.markStopped(n.broker.Wait())
}

// PowerOff kills the node and cuts the power of its disk.
func (n *Node) PowerOff() error {
	err := n.Kill()
	n.cluster.platform.PowerOff(n.ID)
	return err
}

// Stop shuts the node down like SIGTERM, if it is running.
func (n *Node) Stop() error {
	if n.broker == nil {
		return nil
	}
	n.Resume()
	return n.markStopped(n.broker.Shutdown())
}

// Restart kills and starts the node. It waits until the node serves clients, unless it lacks a quorum.
func (n *Node) Restart() error {
	c := n.cluster
	if err := errors.Join(n.Kill(), n.Start()); err != nil {
		return err
	}
	if n.available() && c.HasQuorum() {
		return c.Await(timeout, n.checkReady)
	}
	return nil
}

// Pause freezes the node like SIGSTOP, if it is running.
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

// Start starts a node that is down, and does not wait for it.
func (n *Node) Start() error {
	log := slog.New(slog.NewTextHandler(&n.cluster.log, nil)).With(slog.Int("broker", n.ID))
	cfg, err := loadConfig(n.settings, log)
	if err != nil {
		return err
	}
	n.cluster.platform.Configure(&cfg, n.ID)
	cfg.Node.Upgrade = true // all nodes are in this process
	if n.broker, err = standalone.Start(cfg, log); err != nil {
		return err
	}
	n.latest.Store(n.broker)
	return nil
}

func (n *Node) markStopped(err error) error {
	n.broker, n.unpause = nil, nil
	if err != nil {
		return fmt.Errorf("node %d failed: %w", n.ID, err)
	}
	return nil
}

// checkRunning returns an error if the node has stopped on its own.
func (n *Node) checkRunning() error {
	if n.broker == nil {
		return nil
	}
	select {
	case <-n.broker.Done():
		return fmt.Errorf("node %d stopped: %w", n.ID, n.broker.Wait())
	default:
		return nil
	}
}

// available reports whether the node is free of injected faults.
func (n *Node) available() bool { return n.broker != nil && n.unpause == nil && !n.inMinority }

func (n *Node) checkReady() error {
	if reason := n.broker.NotReady(); reason != "" {
		return fmt.Errorf("node %d is not ready: %s", n.ID, reason)
	}
	return nil
}
