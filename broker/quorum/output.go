package quorum

// Output collects the effects of a call to a Quorum, which does no I/O itself. The caller acts on the fields in order,
// and resets it. A Ticket identifies one of the caller's proposals or reads. Each proposal ends up in exactly one of
// Committed, Lost and Unknown.
type Output struct {
	// Save must be made durable. The caller then calls Saved or SaveFailed.
	Save *Save
	// Restore replaces all state applied so far.
	Restore *Snapshot
	// Committed are the next entries to apply, without gaps.
	Committed []Entry
	// Lost proposals were not committed and never will be.
	Lost []Ticket
	// Unknown proposals may or may not be part of a restored snapshot.
	Unknown []Ticket
	// Reads can be served once the caller has applied up to their index.
	Reads []Read
	// LostReads have failed because this node is no longer the leader.
	LostReads []Ticket
	// Messages go to other nodes. They may be lost, duplicated or reordered.
	Messages []Message
	// Leader is set if the leader or the term has changed.
	Leader *Leader
	// Members is set if the membership has changed.
	Members []Member
	// Joining has the addresses of nodes that ask to join, even if they are members already.
	// It is set on the leader and on a node that relays the request.
	Joining []Joining
	// Warnings are for the operator. None is repeated before the leader changes.
	Warnings []Warning
}

// Save is a write to the quorum's journal. The quorum makes no progress until it is durable.
// It is immutable.
type Save struct {
	Records [][]byte
	Replace bool // Records atomically replace all saved records
}

// Entry is a committed entry. The quorum's internal entries have no Data and only advance the
// index.
type Entry struct {
	Index  Index
	Term   Term
	Data   []byte
	Ticket Ticket // 0 unless this process proposed it
}

// Snapshot is the state after the entries up to and including Index, as given to Compact.
type Snapshot struct {
	Index Index
	Data  []byte
}

// Leader is the leader that this node knows, and this node's term.
type Leader struct {
	Node NodeID // or NoNode
	Term Term
}

// Read is a confirmed ReadIndex. Every entry that was committed before the call is at or below
// Index.
type Read struct {
	Ticket Ticket // the caller's
	Index  Index
}

// Member is a member of the quorum. A node that has lost its disk may be listed twice for a
// while, the new incarnation after the old one.
type Member struct {
	Node        NodeID
	Incarnation uint32 // identifies the data directory; never 0
	Voter       bool
}

// Joining is a node that asked to join.
type Joining struct {
	Node    NodeID
	Address string // its Config.Address
}

// Warning reports a problem with a node. Text is constant.
type Warning struct {
	Node   NodeID
	Text   string
	Detail string // the values, or empty
}

const (
	warnDuplicate      = "duplicate node id: rejecting a join request while the existing member is active"
	warnDuplicateSelf  = "duplicate node id: cannot join the quorum while another member has this id"
	warnDuplicateOther = "duplicate node id: rejecting a join request that uses this node's id"
	warnQuorum         = "ignoring a node of another quorum: its data directory is from another cluster or a failed bootstrap"
	warnConfigured     = "peer has a different controller.quorum.voters"
	warnFull           = "cannot add the node: the quorum has reached its member limit"

	warnLostEntries    = "a quorum member has lost metadata that it had acknowledged: its files were restored or damaged; sending it again"
	warnLostOwnEntries = "this node has lost metadata that it had acknowledged: its files were restored or damaged; copying it from the controller"
	warnWaitExpired    = "pawl.recovery.wait.ms has passed: voting without the absent voters; if this node's files were restored or damaged, metadata changes may be lost"
	warnMinorityFork   = "ignoring a controller with another metadata history: its data directory is from before the other voters were added; stop it and start it with an empty directory"
)
