// Package quorum replicates the metadata log with etcd's raft. It is a pure state machine:
// time, disk results and messages come in as calls, and the records to save, messages to send
// and entries to apply go out in an Out.
//
// It adds six guarantees to raft's:
//
//   - Nothing is sent or applied before the state it depends on is durable. At most one Save
//     is outstanding; later changes go into the next.
//   - A node is reported as leader only after it has applied the first entry of its term, and
//     with it all earlier commits.
//   - A voter that has lost its disk gets a new identity (ids.go), and the voters bootstrap
//     exactly one quorum (bootstrap.go).
//   - A member whose files went back to an earlier state catches up (rewind.go), and neither
//     votes twice nor helps to lose a committed entry (recovery.go).
//   - If a majority went back, a node with the newer history does not follow it (fork.go).
//   - It is deterministic. Raft draws election timeouts from crypto/rand, so this package runs
//     the timer and tells raft when to campaign.
//
// Every node is a member. The configured controllers vote; the others are raft learners
// (Kafka's observers). The leader adds nodes that ask to join, promotes configured controllers
// once they have caught up, and makes one membership change at a time (change.go).
//
// A sole voter bootstraps and wins on its first Woken, with one Save, and never steps down.
// While it is the only member it needs no timer.
//
// Source: Ongaro's thesis, sections 9.6 (pre-vote), 4 (membership) and 6.4 (reads); KIP-853
// for voter changes.
package quorum

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/assert"
)

var (
	// ErrNotLeader rejects a proposal, read or voter change on a node that is not the leader.
	ErrNotLeader = errors.New("not the leader of the quorum")
	// ErrTooLarge rejects a proposal above Config.MaxProposalBytes.
	ErrTooLarge = errors.New("proposal too large for the quorum")
	// ErrDamaged means that the saved records are corrupt.
	ErrDamaged = errors.New("corrupt metadata log")
	// ErrOtherNode means that the records were saved under another node id.
	ErrOtherNode = errors.New("the data belongs to another node")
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
	// it to the leader's Out.Joining when this node joins.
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
	// SnapshotChunkBytes is how much of a snapshot one message carries after
	// EnableSnapshotChunks; zero is no limit.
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
	case len(c.Voters) == 0 && !c.JoinOnly || len(c.Voters) > maxConfigured:
		return fmt.Errorf("quorum: %d voters, want 1 to %d", len(c.Voters), maxConfigured)
	case c.Tick <= 0 || c.RetryAfter <= 0:
		return fmt.Errorf("quorum: tick %v and retry %v must be positive", c.Tick, c.RetryAfter)
	case c.ElectionTicks < 3:
		return fmt.Errorf("quorum: election after %d ticks, want at least 3", c.ElectionTicks)
	case c.MaxProposalBytes < 1:
		return fmt.Errorf("quorum: largest proposal %d bytes, want at least 1", c.MaxProposalBytes)
	case c.MaxLogBytes < 0 || c.SnapshotChunkBytes < 0:
		return fmt.Errorf("quorum: log limit %d and snapshot chunk size %d, want at least 0", c.MaxLogBytes, c.SnapshotChunkBytes)
	case len(c.Address) > maxAddress:
		return fmt.Errorf("quorum: address of %d bytes, want at most %d", len(c.Address), maxAddress)
	}
	for i, v := range c.Voters {
		if v < 0 || slices.Contains(c.Voters[:i], v) {
			return fmt.Errorf("quorum: voter %d is negative or named twice", v)
		}
	}
	return nil
}

func (c Config) electionTimeout() time.Duration { return time.Duration(c.ElectionTicks) * c.Tick }

// Quorum is one node's member of the Raft group that replicates the metadata log.
//
// Invariants: while a Save is outstanding, raft gets no messages and is not asked for a Ready.
// The in-memory log holds exactly what is durable, with one exception: a sole voter's vote for
// itself goes with the next Save, as do its identity and the bootstrap snapshot if they are
// new.
type Quorum struct {
	cfg        Config
	configured []NodeID // cfg.Voters, ascending
	contacts   []NodeID // see AddContact
	rand       *rand.Rand
	id         uint64
	raft       *raft.RawNode
	store      *raft.MemoryStorage
	members    membership
	history    []membershipAt // memberships since the durable snapshot; the last is members

	hard            hardState    // the latest from raft
	savedHard       hardState    // the latest in a Save
	hasIdentity     bool         // the identity is durable, so this node may send messages
	initial         [][]byte     // a new node's first records, which start the next Save
	initialReplaces bool         // initial replaces all saved records
	saving          *pendingSave // nil unless a Save is outstanding
	retryAt         clock.Instant
	queuedBootstrap *membership // the initial membership, to be saved next
	queuedReset     bool        // the next Save abandons a failed bootstrap
	queuedSnapshot  *Snapshot   // to be saved next
	compacted       Index       // of the latest durable snapshot
	inbox           inbox
	transfers       transfers

	session  session
	recovery recovery
	verified []leaderSession // the latest leaders that this node may follow
	fork     *Fork

	applied         Index
	appliedTerm     Term
	leader          Leader
	reportedMembers membership
	superseded      bool       // reportedMembers has two incarnations of a node
	pending         []proposal // by term, then in order of proposal
	lastTicket      Ticket
	changing        bool // a membership change is proposed and not applied yet
	joinRequests    []uint64
	duplicates      []activity // when each joiner with an active member's node id first asked
	reads           reads
	heartbeatSent   map[uint64]bool // the learners that were sent a heartbeat since the last tick

	now            clock.Instant // from the latest call that passed a time
	started        bool
	nextTick       clock.Instant
	election       election
	bootstrap      bootstrap
	warned         []Warning     // since the leader last changed
	activity       []activity    // by id
	listeningSince clock.Instant // silence before this time does not count
}

// membershipAt is a membership and the index from which it is in effect.
type membershipAt struct {
	from    Index
	members membership
}

// proposal is an entry that this process has proposed and whose outcome is open.
type proposal struct {
	term     Term
	ticket   Ticket // 0 for a change that the quorum proposed by itself
	isChange bool
}

// pendingSave is an outstanding Save and the action that follows once it is durable. At most
// one field besides save is set. If none is, the Save holds only the node's identity.
type pendingSave struct {
	save      *Save
	ready     *raft.Ready // to finish
	snapshot  *Snapshot   // to compact the log to
	bootstrap *membership // to start raft with
	reset     bool        // the node restarts without a quorum
}

// New restores a Quorum from its saved records, oldest first, and puts the entries that are
// known to be committed in out. A node that belongs to no quorum bootstraps one if it is the
// only configured voter, and otherwise looks for the other nodes. The first Woken is due at
// once.
func New(cfg Config, rng *rand.Rand, saved [][]byte, out *Out) (*Quorum, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	q := &Quorum{cfg: cfg, rand: rng, retryAt: clock.Never, leader: Leader{Node: NoNode}}
	q.configured = slices.Sorted(slices.Values(cfg.Voters))
	p, err := replay(saved)
	if err != nil {
		return nil, err
	}
	if q.hasIdentity = p.id != 0; !q.hasIdentity {
		p.id = raftID(cfg.ID, drawIncarnation(rng))
		q.initial = [][]byte{encodeIdentity(p.id)}
	}
	if nodeOf(p.id) != cfg.ID {
		return nil, fmt.Errorf("%w: node %d, this is node %d", ErrOtherNode, nodeOf(p.id), cfg.ID)
	}
	q.id = p.id
	if q.hasIdentity && cfg.RecoveryWait != 0 {
		q.recovery = recovery{phase: querying, blockedAt: clock.Never}
	}
	q.savedHard = p.hard
	if !p.bootstrapped() && slices.Equal(q.configured, []NodeID{cfg.ID}) {
		p.snapshot = bootstrapSnapshot(initialMembership(q.id, []uint64{q.id}))
		p.hard.term, p.hard.commit = max(p.hard.term, bootstrapTerm), bootstrapIndex
		q.initialReplaces = len(saved) > 1
		q.initial = [][]byte{encodeIdentity(q.id), p.snapshot.encode()}
		if len(saved) == 1 {
			q.initial = q.initial[1:]
		}
		q.savedHard = hardState{term: bootstrapTerm, commit: bootstrapIndex} // implied by the snapshot
	}
	if err := q.load(p, out); err != nil {
		return nil, err
	}
	q.election.timeout = q.randomTimeout()
	q.election.earlyAt = clock.Never
	q.run(out)
	return q, nil
}

// load starts raft from state that is durable, or will be with the next Save.
func (q *Quorum) load(p savedState, out *Out) error {
	q.hard = p.hard
	q.store = raft.NewMemoryStorage()
	q.members = p.snapshot.members
	q.applied, q.appliedTerm, q.compacted = 0, 0, 0
	q.history = []membershipAt{{Index(p.snapshot.index), q.members}}
	if p.bootstrapped() {
		check(q.store.ApplySnapshot(p.snapshot.proto()))
		q.applied, q.appliedTerm = Index(p.snapshot.index), Term(p.snapshot.term)
		q.compacted = q.applied
		if q.applied > bootstrapIndex {
			out.Restore = &Snapshot{q.applied, p.snapshot.data}
		}
	}
	check(q.store.Append(p.entries))
	return q.startRaft(nil)
}

// startRaft replaces the raft node. With a nil membership, raft starts at the snapshot and
// returns the committed entries after it. Otherwise it resumes at the applied index.
func (q *Quorum) startRaft(ms *membership) error {
	check(q.store.SetHardState(q.hard.proto()))
	cfg := &raft.Config{
		ID: q.id, Storage: q.store, ElectionTick: q.cfg.ElectionTicks, HeartbeatTick: 1,
		PreVote: true, CheckQuorum: true, DisableProposalForwarding: true, StepDownOnRemoval: true,
		MaxSizePerMsg: 1 << 20, MaxCommittedSizePerReady: math.MaxUint64, MaxInflightMsgs: 256, MaxInflightBytes: 16 << 20,
		Logger: logger{q.cfg.Log},
	}
	if ms != nil {
		cfg.Storage, cfg.Applied = resumedStorage{q.store, ms.confState()}, uint64(q.applied)
	}
	node, err := raft.NewRawNode(cfg)
	if err != nil {
		return fmt.Errorf("quorum: %w", err)
	}
	q.raft = node
	return nil
}

// NextWake returns when Woken is due, or clock.Never.
func (q *Quorum) NextWake() clock.Instant {
	switch {
	case !q.started:
		return 0
	case q.soleMember():
		return q.retryAt
	}
	return min(q.nextTick, q.retryAt, q.election.earlyAt)
}

// Woken runs the timers that are due. Early, late and repeated calls are harmless: a missed
// tick is skipped.
func (q *Quorum) Woken(now clock.Instant, out *Out) {
	q.now = now
	if q.saving != nil && now >= q.retryAt {
		q.retryAt = clock.Never
		out.Save = q.saving.save
	}
	if !q.started {
		q.start(out)
	} else if !q.soleMember() {
		if now >= q.election.earlyAt {
			q.campaignEarly()
		}
		if now >= q.nextTick {
			q.tickTransfers()
			q.tickRecovery(out)
			q.tick(out)
			if q.nextTick = q.nextTick.Add(q.cfg.Tick); q.nextTick <= now {
				q.nextTick = now.Add(q.cfg.Tick)
			}
		}
	}
	q.run(out)
}

// start runs at the first Woken.
func (q *Quorum) start(out *Out) {
	q.started, q.listeningSince = true, q.now
	q.nextTick = q.now.Add(q.cfg.Tick)
	q.startRecovery(out)
	switch {
	case q.soleVoter():
		check(q.raft.Campaign())
	case len(q.initial) > 0:
		q.saveIdentity(out)
	default:
		q.discover(out)
	}
}

// Propose proposes data, which must not be empty, as an entry. Unless it returns an error, the
// ticket appears exactly once in Out.Committed, Out.Lost or Out.Unknown.
func (q *Quorum) Propose(data []byte, out *Out) (Ticket, error) {
	assert.That(len(data) > 0, "quorum: empty proposal")
	if !q.Leading() {
		return 0, ErrNotLeader
	}
	if len(data) > q.cfg.MaxProposalBytes {
		return 0, fmt.Errorf("%w: %d bytes, at most %d", ErrTooLarge, len(data), q.cfg.MaxProposalBytes)
	}
	term := Term(q.raft.BasicStatus().GetTerm())
	if err := q.raft.Propose(data); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrNotLeader, err)
	}
	q.lastTicket++
	ticket := q.lastTicket
	q.pending = append(q.pending, proposal{term: term, ticket: ticket})
	q.run(out)
	return ticket, nil
}

// Saved reports that the outstanding Save is durable.
func (q *Quorum) Saved(out *Out) {
	assert.That(q.saving != nil, "quorum: no save is outstanding")
	s := q.saving
	q.saving, q.retryAt, q.hasIdentity = nil, clock.Never, true
	switch {
	case s.snapshot != nil:
		q.compact(s.snapshot)
	case s.bootstrap != nil:
		q.finishBootstrap(*s.bootstrap, out)
	case s.reset:
		check(q.load(savedState{id: q.id}, out))
		q.discover(out)
	case s.ready != nil:
		q.storeReady(s.ready)
		q.finishReady(s.ready, out)
	default:
		q.discover(out)
	}
	q.run(out)
}

// SaveFailed reports that the outstanding Save wrote nothing, for lack of space. The same Save
// is issued again after Config.RetryAfter.
func (q *Quorum) SaveFailed(now clock.Instant) {
	assert.That(q.saving != nil, "quorum: no save is outstanding")
	q.retryAt = now.Add(q.cfg.RetryAfter)
}

// Compact replaces the entries up to and including index, which must be applied, with a
// snapshot that holds data. It takes effect once the snapshot is durable. A later call
// replaces a snapshot whose Save has not started.
func (q *Quorum) Compact(index Index, data []byte, out *Out) {
	assert.That(index <= q.applied, "quorum: snapshot beyond the applied index")
	if index <= q.compacted {
		return
	}
	q.queuedSnapshot = &Snapshot{index, data}
	q.run(out)
}

// Leading reports whether Out.Leader has named this node as the leader.
func (q *Quorum) Leading() bool { return q.leader.Node == q.cfg.ID }

// Deciding reports whether this node is the leader and accepts proposals. It does not during a
// leadership transfer, but may again if the transfer fails.
func (q *Quorum) Deciding() bool {
	return q.Leading() && q.raft.BasicStatus().LeadTransferee == raft.None
}

// Leader returns the latest value of Out.Leader.
func (q *Quorum) Leader() Leader { return q.leader }

// Applied returns the index of the last entry that was passed to the caller.
func (q *Quorum) Applied() Index { return q.applied }

// Compacted returns the index of the latest durable snapshot, or 0.
func (q *Quorum) Compacted() Index { return q.compacted }

// Saving reports whether a Save is outstanding.
func (q *Quorum) Saving() bool { return q.saving != nil }

// Refused reports whether the outstanding Save failed for lack of space and awaits its retry.
func (q *Quorum) Refused() bool { return q.retryAt != clock.Never }

// Incarnation returns the random number that identifies this node's data directory. It is
// never 0.
func (q *Quorum) Incarnation() uint32 { return incarnationOf(q.id) }

// Lone reports whether this node is the only voter.
func (q *Quorum) Lone() bool { return q.soleVoter() }

// bootstrapped reports whether this node belongs to a quorum.
func (q *Quorum) bootstrapped() bool { return q.members.quorum != 0 }

func (q *Quorum) soleVoter() bool { return q.members.soleVoter(q.id) }

// soleMember reports whether this node is the only member.
func (q *Quorum) soleMember() bool { return len(q.members.members) == 1 && q.soleVoter() }

// isVoter reports whether this node is a voter in the applied membership.
func (q *Quorum) isVoter() bool { return q.members.voter(q.id) }

// check panics on an error that only a bug in this package can cause.
func check(err error) {
	if err != nil {
		panic(&assert.Failure{What: "quorum: " + err.Error()})
	}
}
