package quorum

import (
	"encoding/binary"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
)

// Raft trusts its peers and panics on an impossible message. These checks drop such messages,
// so that a faulty peer cannot crash this process.

var errInvalidMessage = errors.New("invalid raft message")

// validateRaftMessage makes the checks that need no state.
func validateRaftMessage(m *raftpb.Message) error {
	switch {
	case !isRaftID(m.GetFrom()) || !isRaftID(m.GetTo()) || nodeOf(m.GetFrom()) == nodeOf(m.GetTo()):
		return fmt.Errorf("%w: from %#x to %#x", errInvalidMessage, m.GetFrom(), m.GetTo())
	case m.GetTerm() == 0 || m.GetTerm() > maxTerm || m.GetLogTerm() > maxTerm:
		return fmt.Errorf("%w: terms %d and %d", errInvalidMessage, m.GetTerm(), m.GetLogTerm())
	case m.GetIndex() > maxIndex || m.GetCommit() > maxIndex || m.GetRejectHint() > maxIndex:
		return fmt.Errorf("%w: index %d, committed %d, hint %d", errInvalidMessage, m.GetIndex(), m.GetCommit(), m.GetRejectHint())
	case len(m.GetResponses()) > 0 || m.GetVote() != 0:
		return fmt.Errorf("%w: local storage message", errInvalidMessage)
	// Only an append has entries, and only a MsgSnap has a snapshot.
	case len(m.GetEntries()) > 0 && m.GetType() != raftpb.MsgApp,
		m.GetSnapshot() != nil && m.GetType() != raftpb.MsgSnap:
		return fmt.Errorf("%w: %d entries", errInvalidMessage, len(m.GetEntries()))
	}
	switch m.GetType() {
	case raftpb.MsgApp:
		return validateEntries(m)
	case raftpb.MsgSnap:
		s, err := snapshotRecordOf(m.GetSnapshot())
		if err == nil && s.term > m.GetTerm() {
			err = fmt.Errorf("%w: a snapshot of term %d in term %d", errInvalidMessage, s.term, m.GetTerm())
		}
		return err
	case raftpb.MsgHeartbeat, raftpb.MsgHeartbeatResp:
		// Raft reads a heartbeat's context, if there is one, as a 64-bit count of read requests.
		if n := len(m.GetContext()); n != 0 && n != 8 {
			return fmt.Errorf("%w: a context of %d bytes", errInvalidMessage, n)
		}
		return nil
	case raftpb.MsgVote:
		if c := string(m.GetContext()); c != "" && c != campaignTransfer {
			return fmt.Errorf("%w: a vote with the context %q", errInvalidMessage, c)
		}
		return nil
	case raftpb.MsgAppResp, raftpb.MsgVoteResp, raftpb.MsgPreVoteResp, raftpb.MsgPreVote, raftpb.MsgTimeoutNow:
		return nil
	}
	return fmt.Errorf("%w: local message type", errInvalidMessage)
}

// campaignTransfer is the context of a vote request during a leadership transfer.
const campaignTransfer = "CampaignTransfer"

// validateEntries checks that a MsgApp's entries can follow its previous entry in one log.
func validateEntries(m *raftpb.Message) error {
	index, term := m.GetIndex(), m.GetLogTerm()
	if index < bootstrapIndex || term < bootstrapTerm {
		return fmt.Errorf("%w: entries after index %d of term %d", errInvalidMessage, index, term)
	}
	for _, e := range m.GetEntries() {
		index++
		if e.GetIndex() != index || e.GetTerm() < term || e.GetTerm() > m.GetTerm() {
			return fmt.Errorf("%w: entry %d of term %d, want index %d", errInvalidMessage, e.GetIndex(), e.GetTerm(), index)
		}
		term = e.GetTerm()
		switch e.GetType() {
		case raftpb.EntryNormal:
		case raftpb.EntryConfChangeV2:
			if _, _, err := decodeChange(e.GetData()); err != nil {
				return fmt.Errorf("%w: entry %d: %w", errInvalidMessage, index, err)
			}
		default:
			return fmt.Errorf("%w: entry %d of type %d", errInvalidMessage, index, e.GetType())
		}
	}
	return nil
}

// validInState reports whether raft can handle m in its current state. A heartbeat's commit
// index is checked by checkHeartbeat.
func (q *Quorum) validInState(m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgVote, raftpb.MsgPreVote:
		// A node that belongs to no quorum does not vote.
		return q.self.bootstrapped()
	case raftpb.MsgTimeoutNow:
		// Only the current leader can transfer leadership, and only to a voter.
		st := q.self.raft.BasicStatus()
		return st.Lead == m.GetFrom() && st.GetTerm() == m.GetTerm() && q.self.isVoter()
	case raftpb.MsgAppResp:
		// A follower cannot acknowledge more than this log has.
		return m.GetReject() || m.GetIndex() <= q.self.lastIndex()
	case raftpb.MsgHeartbeatResp:
		// The context confirms that many of the leader's read requests in this term, so it cannot exceed the
		// number that were made.
		context := m.GetContext()
		if len(context) == 0 {
			return true
		}
		leadsTerm := q.Leading() && Term(m.GetTerm()) == q.self.leader.Term
		return leadsTerm && binary.LittleEndian.Uint64(context) <= q.reads.requested
	}
	return true
}
