// Package quorumrecovery rebuilds the metadata quorum from the data directory of one stopped node,
// after a majority of the voters is lost. It is deterministic, so `pawl recover quorum` and
// the simulator run the same code.
package quorumrecovery

import (
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// ErrNotNeeded says that the node can elect a controller by itself.
var ErrNotNeeded = errors.New("the quorum needs no recovery")

// Directory is the metadata in a stopped node's data directory.
type Directory struct {
	Log *quorum.SavedLog // the node's copy of the metadata log
	// Image includes the entries that the node does not know to be committed.
	Image metadata.Image

	fs vfs.FS
}

// Read reads a data directory that no process has open, and changes nothing.
func Read(fsys vfs.FS) (*Directory, error) {
	saved, err := storage.ReadQuorum(fsys)
	if err != nil {
		return nil, err
	}
	d := &Directory{fs: fsys}
	if d.Log, err = quorum.ReadSaved(saved); err != nil {
		return nil, err
	}
	if d.Image, err = replay(d.Log); err != nil {
		return nil, err
	}
	return d, nil
}

// replay applies the snapshot and the entries. Only the final image matters, so all get the last offset.
func replay(log *quorum.SavedLog) (image metadata.Image, _ error) {
	for _, data := range log.Data {
		records, err := metadata.Decode(data)
		if err == nil {
			image, _, err = metadata.Apply(image, metadata.Offset(log.Last), records)
		}
		if err != nil {
			return image, fmt.Errorf("metadata log: %w", err)
		}
	}
	return image, nil
}

// Node returns the id of the directory's node.
func (d *Directory) Node() metadata.NodeID { return metadata.NodeID(d.Log.Node) }

// BackupDir is the subdirectory in which Recover and DiscardMetadataLog keep the old metadata log.
func (d *Directory) BackupDir() string {
	return fmt.Sprintf("quorum.replaced-%x-%d", uint64(d.Log.Quorum), d.Log.Last)
}

// CheckRecoverable returns the reason for which Recover would reject the directory, or nil.
func (d *Directory) CheckRecoverable() error {
	switch {
	case d.Log.SoleVoter() && d.Log.Quorum.Generation() > 0: // the quorum is from an earlier recovery
		return fmt.Errorf("%w: it was already recovered on node %d; start the node", ErrNotNeeded, d.Node())
	case d.Log.SoleVoter():
		return fmt.Errorf("%w: node %d is the only voter; start the node", ErrNotNeeded, d.Node())
	case d.Image.BrokerCount() == 0:
		return quorum.ErrNoLog
	}
	return nil
}

// HasAllCommitted reports whether the node has all committed records of p, as far as it knows.
func (d *Directory) HasAllCommitted(p *metadata.Partition) bool {
	return p.IsComplete(d.Node()) && !d.Image.Offline(d.Node(), p)
}

// Recover makes the node the only voter of a new quorum, which supersedes the old one and
// those of earlier recoveries. After a crash the directory is recovered or unchanged.
func (d *Directory) Recover(now record.Timestamp) error {
	if err := d.CheckRecoverable(); err != nil {
		return err
	}
	// The generation orders the recoveries of a cluster, and is 0 for the original quorum. It follows the
	// wall clock, but always exceeds that of the quorum that it replaces.
	generation := max(generationAt(now), d.Log.Quorum.Generation()+1)
	image, err := d.recoveredImage(generation)
	if err != nil {
		return err
	}
	// The new metadata log is a snapshot of the image, with this node as its only voter.
	return storage.ReplaceQuorum(d.fs, d.Log.Rebuild(generation, metadata.Encode(image.Records())), d.BackupDir())
}

// DiscardMetadataLog removes the node's metadata log, so that it can join a quorum that was recovered on
// another node. It keeps the partitions.
func (d *Directory) DiscardMetadataLog() error {
	return storage.ReplaceQuorum(d.fs, d.Log.Discard(), d.BackupDir())
}
