package quorum

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// Config configures a Quorum.
type Config struct {
	ID NodeID
	// Voters are the configured controllers. They bootstrap the quorum; one that joins later
	// is promoted once it has caught up. ID need not be among them.
	Voters []NodeID
	// JoinOnly is set in place of Voters. The node never bootstraps a quorum, and
	// asks the nodes given to AddContact to join theirs.
	JoinOnly bool
	// NoBootstrap keeps a node that belongs to no quorum from helping to bootstrap one, because
	// it has data of an existing cluster.
	NoBootstrap bool
	// Address is where other nodes reach this one. It is opaque to this package, which passes
	// it to the leader's Output.Joining when this node joins.
	Address string
	// Tick is the heartbeat interval and the unit of the election timers. Kafka's
	// controller.quorum.election.timeout.ms corresponds to ElectionTicks times Tick.
	Tick time.Duration
	// ElectionTicks is the election timeout. A follower campaigns after one to two timeouts
	// without a leader, and a leader steps down if it has not heard from a majority for one.
	ElectionTicks int
	// RetryAfter is the delay before retrying a Save that failed for lack of space.
	RetryAfter time.Duration
	// RecoveryWait is how long a restarted voter waits for absent voters before it
	// trusts its own files. Zero does not wait, and a negative value has no limit.
	RecoveryWait time.Duration
	// MaxProposalBytes is the size of the largest proposal.
	MaxProposalBytes int
	// MaxLogBytes is how many bytes of entries the caller applies before it calls
	// Compact; zero is no limit. Kafka:
	// metadata.log.max.record.bytes.between.snapshots.
	MaxLogBytes int64
	// SnapshotChunkBytes is how much of a snapshot one message carries; zero is no limit.
	SnapshotChunkBytes int
	// Log receives raft's own log lines, for debugging. It may be nil.
	Log func(line string) `json:"-"`
}

// DefaultConfig returns the configuration of a sole voter. Elections take one to two seconds,
// as Kafka's do.
func DefaultConfig(id NodeID) Config {
	return Config{
		ID: id, Voters: []NodeID{id}, Tick: 100 * time.Millisecond, ElectionTicks: 10,
		RetryAfter: 100 * time.Millisecond, RecoveryWait: 45 * time.Second, MaxProposalBytes: 8 << 20,
		MaxLogBytes: 20 << 20, SnapshotChunkBytes: 256 << 10,
	}
}

// Validate returns an error that names the first field out of range.
func (c Config) Validate() error {
	switch {
	case c.ID < 0:
		return fmt.Errorf("quorum: id %d, want at least 0", c.ID)
	case c.JoinOnly && len(c.Voters) > 0:
		return errors.New("quorum: a node that only joins has no configured voters")
	case (len(c.Voters) == 0 && !c.JoinOnly) || len(c.Voters) > maxConfigured:
		return fmt.Errorf("quorum: %d voters, want 1 to %d", len(c.Voters), maxConfigured)
	case c.Tick <= 0 || c.RetryAfter <= 0:
		return fmt.Errorf("quorum: tick %v and retry %v must be positive", c.Tick, c.RetryAfter)
	case c.ElectionTicks < 3:
		return fmt.Errorf("quorum: election after %d ticks, want at least 3", c.ElectionTicks)
	case c.MaxProposalBytes < 1:
		return fmt.Errorf("quorum: largest proposal %d bytes, want at least 1", c.MaxProposalBytes)
	case c.MaxLogBytes < 0 || c.SnapshotChunkBytes < 0:
		return fmt.Errorf("quorum: log limit %d and snapshot chunk size %d, want at least 0", c.MaxLogBytes, c.SnapshotChunkBytes)
	case len(c.Address) > maxAddressBytes:
		return fmt.Errorf("quorum: address of %d bytes, want at most %d", len(c.Address), maxAddressBytes)
	}
	for i, v := range c.Voters {
		if v < 0 || slices.Contains(c.Voters[:i], v) {
			return fmt.Errorf("quorum: voter %d is negative or named twice", v)
		}
	}
	return nil
}

func (c Config) electionTimeout() time.Duration { return time.Duration(c.ElectionTicks) * c.Tick }
