package broker

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

// The errors with which a node stops after `pawl recover quorum` was run on another node.
var (
	// ErrSuperseded says that the node has metadata from before the recovery.
	ErrSuperseded = errors.New("the metadata quorum was recovered without this node")
	// ErrRestart says that the node has discarded a metadata log without topics. It joins the
	// recovered quorum when the host starts it again.
	ErrRestart = errors.New("the node must restart to join the recovered metadata quorum")
)

// leaveSupersededQuorum stops a node whose metadata quorum has been replaced by a recovered one, s, so
// that the cluster cannot have two histories. If the node's metadata has no topics, as after empty nodes
// have bootstrapped a quorum, the node discards it and joins s at its next start. Any other metadata may
// be newer than that of s, so only an operator may discard it.
func (c *cluster) leaveSupersededQuorum(s *quorum.Successor) {
	if c.node.Image().PartitionCount() > 0 {
		assert.Reached("broker: stopped by a recovered quorum")
		c.life.stop(advice.Errorf("%w, and node %d belongs to the new one; to join it and keep this node's partitions, run `pawl recover quorum --rejoin --data-dir %s` and start again; "+
			"if the recovery was a mistake, stop node %d first and start this node unchanged", ErrSuperseded, s.Node, c.cfg.DataDir, s.Node))
		return
	}
	assert.Reached("broker: quorum without topics given up for a recovered one")
	c.node.Log(slog.LevelWarn, "leaving a metadata quorum without topics to join the recovered one", slog.Int("peer", int(s.Node)))
	// Replace the metadata log with records that only name the recovered quorum, so that the next start joins
	// it instead of bootstrapping another. stopIfQuorumLeft stops the node once they are saved.
	c.life.phase = closing
	c.joinRecords = s.JoinRecords()
	c.node.Submit(job.SaveQuorum{Records: c.joinRecords, Replace: true})
}

// stopIfQuorumLeft handles a completed save of the metadata log. If it is the save that leaveSupersededQuorum
// submitted, it stops the node and returns true.
func (c *cluster) stopIfQuorumLeft(save job.SaveQuorum, err error) bool {
	if c.joinRecords == nil || !slices.EqualFunc(save.Records, c.joinRecords, bytes.Equal) {
		return false
	}
	if err != nil {
		c.life.stop(fmt.Errorf("disk: %v: %w", save, err))
	} else {
		c.life.stop(ErrRestart)
	}
	return true
}
