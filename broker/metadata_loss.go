package broker

// This file handles a node that starts with a corrupt or missing metadata log.
//
// The lost log held the node's Raft state, so the node cannot continue as the same member of the metadata
// quorum. It takes a new directory id, joins as a new member, and copies the log from the other voters. Its
// partition logs are unaffected, and it keeps them. A node that is the only voter has nothing to copy from,
// so it stops and tells the operator what to do.

import (
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
)

// hasOtherVoters reports whether the node is configured to find a quorum elsewhere.
func (c Config) hasOtherVoters() bool {
	return c.Quorum.JoinOnly || slices.ContainsFunc(c.Controllers, func(p wire.Peer) bool { return p.ID != c.ID })
}

const soleVoterNextStep = "no other voter is configured: restore the data directory from a backup; " +
	"or, if the cluster has other nodes, start this one with --controllers naming them, after pawl recover quorum on one of them if none is a voter; " +
	"or save the records with pawl dump --records and start with an empty directory"

// adviseMetadataLoss adds advice for the operator if err says that the metadata log is corrupt.
func adviseMetadataLoss(err error) error {
	if errors.Is(err, storage.ErrCorruptQuorum) {
		return fmt.Errorf("%w; %s", err, soleVoterNextStep)
	}
	return err
}

// checkMetadataLoss runs at startup, before anything is written over the metadata log. rec is what recovery
// found on disk, and topics has the topic id of each partition log. It returns an error, which stops the
// node, if the log is lost and the node is the only voter. Otherwise it only logs a loss, and
// prepares the registration for it.
func (c *cluster) checkMetadataLoss(rec *storage.Recovered, topics []metadata.TopicID) error {
	// There are partition logs, but the metadata log has no topic, and no deletion that would explain them.
	if len(topics) > 0 && c.controller.IsSoleVoter() && !c.controller.Log().KnowsTopics(topics) {
		return fmt.Errorf("the metadata log in %s is missing or truncated: it has no topic, but the node has %d partition logs; "+
			"first check that log.dirs and metadata.log.dir name all of the node's directories, and that their disks are mounted; if the log is lost, %s",
			path.Join(c.cfg.DataDir, "quorum"), len(topics), soleVoterNextStep)
	}
	// QuorumCorruption is set if recovery has found the metadata log corrupt, and has moved it aside. Otherwise
	// rec.Quorum has its records. Having none is normal only if the whole directory was empty (rec.Missing),
	// as at the first start.
	if d := rec.QuorumCorruption; d != nil {
		c.node.Log(slog.LevelError, "the metadata log is corrupt; rejoining the quorum with a new directory id, and keeping the partition logs; check the disk",
			slog.String("file", d.File), slog.Int64("position", d.Pos), slog.String("err", d.What),
			slog.String("replaced_files", path.Join(c.cfg.DataDir, rec.QuorumBackup)))
	} else if len(rec.Quorum) == 0 && !rec.Missing && !c.controller.IsSoleVoter() {
		c.node.Log(slog.LevelWarn, "the metadata log is missing or empty; joining the quorum with a new directory id, and keeping the partition logs",
			slog.Int("logs", len(topics)))
	}
	// The node has partition logs but no registration under its current directory id. Only a registered
	// node creates logs, so they predate the loss of the metadata log. Tell the controller that they
	// were kept, so that it does not take the new id for an empty disk.
	b, ok := c.image().Broker(c.node.ID)
	registered := ok && b.Directory == c.controller.Directory()
	if len(topicsOf(rec)) > 0 && !registered {
		assert.Reached("broker: partition logs outlast the metadata log")
		c.membership.SetLogsRetained()
	}
	return nil
}
