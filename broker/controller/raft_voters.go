package controller

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// AddRaftVoter and RemoveRaftVoter
//
// Behavior:
//   - The active controller serves the request. A node that receives it from a client forwards it there.
//   - A voter is identified by its node id and its directory id, which DescribeQuorum
//     reports. A node that has lost its disk is a different voter (KIP-853). A request
//     that lacks either id is INVALID_REQUEST.
//   - A node that is added must be an observer with that directory id, or the error is
//     REQUEST_TIMED_OUT. If it is already a voter, the error is DUPLICATE_VOTER.
//   - A node that is removed must be a voter or be waiting to become one, or the error is
//     VOTER_NOT_FOUND. Removing the last voter is INVALID_REQUEST.
//   - The response waits until the change is committed. An added node becomes a voter
//     once it has caught up. A leader that is removed first transfers leadership, and
//     responds when its successor has removed it.
//   - After the request's timeout the error is REQUEST_TIMED_OUT. The wait is capped at
//     the quorum's own timeout, because other forwarded requests queue behind this one. A
//     removal has only that timeout. A change that has begun continues, and
//     DescribeQuorum shows its outcome.
//   - A change is rejected with REQUEST_TIMED_OUT while another is pending, or if too few
//     voters are available. NOT_LEADER_OR_FOLLOWER can mean that this node lost
//     leadership while waiting, in which case the change may still complete.
//   - The node's address comes from its registration. The request's listeners are
//     ignored.
//
// Versions:
//   - AddRaftVoter v1 can ask for a response as soon as the quorum has agreed to promote
//     the node, before it votes (KIP-1186).

// VoterChange is a request to add a voter to the metadata quorum or to remove one.
type VoterChange struct {
	Node      metadata.NodeID
	Directory [16]byte // the voter's directory id
	Add       bool     // false for a removal
	// Timeout is how long the response may wait, or 0 if the request has no timeout.
	Timeout time.Duration
	// Begun means that the response is sent once the change has begun, without waiting
	// for it to complete.
	Begun bool
}

// IsComplete reports whether a quorum with these members reflects the change. An addition is complete once the
// node votes, and a removal once it neither votes nor is waiting to become a voter (Awaited).
func (c *VoterChange) IsComplete(members []QuorumMember) bool {
	isSubject := func(m QuorumMember) bool { return m.Node == c.Node && m.Directory() == c.Directory }
	if c.Add {
		return slices.ContainsFunc(members, func(m QuorumMember) bool { return isSubject(m) && m.Voter })
	}
	return !slices.ContainsFunc(members, func(m QuorumMember) bool { return isSubject(m) && (m.Voter || m.Awaited) })
}

// ChangeVoters validates an AddRaftVoter or RemoveRaftVoter request, and returns false
// for any other request. If change is not nil, the caller submits it to the quorum and
// then sends resp, after calling SetVoterChangeError if the quorum rejects it.
func (v *View) ChangeVoters(req kmsg.Request) (resp kmsg.Response, change *VoterChange, ok bool) {
	var err error
	switch req := req.(type) {
	case *kmsg.AddRaftVoterRequest:
		change, err = v.addVoter(req)
	case *kmsg.RemoveRaftVoterRequest:
		change, err = v.removeVoter(req)
	default:
		return nil, nil, false
	}
	resp = req.ResponseKind()
	resp.SetVersion(req.GetVersion())
	if err != nil {
		SetVoterChangeError(resp, err)
		return resp, nil, true
	}
	return resp, change, true
}

// SetVoterChangeError sets the error of a response that ChangeVoters returned.
func SetVoterChangeError(resp kmsg.Response, err error) {
	switch resp := resp.(type) {
	case *kmsg.AddRaftVoterResponse:
		resp.ErrorCode, resp.ErrorMessage = wire.Code(err), wire.Message(err)
	case *kmsg.RemoveRaftVoterResponse:
		resp.ErrorCode, resp.ErrorMessage = wire.Code(err), wire.Message(err)
	}
}

func (v *View) addVoter(req *kmsg.AddRaftVoterRequest) (*VoterChange, error) {
	if err := v.checkVoterChange(req.ClusterID, req.VoterID, req.VoterDirectoryID); err != nil {
		return nil, err
	}
	isObserver := false
	for i := range v.Quorum.Members {
		m := &v.Quorum.Members[i]
		switch {
		case m.Node != metadata.NodeID(req.VoterID):
		case m.Voter:
			return nil, fmt.Errorf("%w: node %d", metadata.ErrDuplicateVoter, m.Node)
		case m.Directory() == req.VoterDirectoryID:
			isObserver = true
		}
	}
	// The conversion to TopicID only formats the directory id in base64, as Kafka does.
	if !isObserver {
		return nil, fmt.Errorf("%w: node %d is not an observer of the metadata quorum with directory id %s",
			wire.ErrTimedOut, req.VoterID, metadata.TopicID(req.VoterDirectoryID))
	}
	// The timeout is at least 1 ns, because 0 would mean that the request has none.
	return &VoterChange{
		Node:      metadata.NodeID(req.VoterID),
		Directory: req.VoterDirectoryID,
		Add:       true,
		Timeout:   max(1, time.Duration(req.TimeoutMillis)*time.Millisecond),
		Begun:     req.Version >= 1 && !req.AckWhenCommitted,
	}, nil
}

func (v *View) removeVoter(req *kmsg.RemoveRaftVoterRequest) (*VoterChange, error) {
	if err := v.checkVoterChange(req.ClusterID, req.VoterID, req.VoterDirectoryID); err != nil {
		return nil, err
	}
	isVoter := false // or is waiting to become a voter
	otherVoterRemains := false
	for i := range v.Quorum.Members {
		m := &v.Quorum.Members[i]
		switch {
		case !m.Voter && !m.Awaited: // an observer that is not waiting to become a voter
		case m.Node == metadata.NodeID(req.VoterID) && m.Directory() == req.VoterDirectoryID:
			isVoter = true
		case m.Voter:
			otherVoterRemains = true
		}
	}
	switch {
	case !isVoter:
		return nil, fmt.Errorf("%w: node %d with directory %s",
			metadata.ErrVoterNotFound, req.VoterID, metadata.TopicID(req.VoterDirectoryID))
	case !otherVoterRemains:
		return nil, fmt.Errorf("%w: node %d is the last voter", metadata.ErrInvalidRequest, req.VoterID)
	}
	return &VoterChange{Node: metadata.NodeID(req.VoterID), Directory: req.VoterDirectoryID}, nil
}

// checkVoterChange makes the checks that additions and removals share.
func (v *View) checkVoterChange(clusterID *string, node int32, directory [16]byte) error {
	switch {
	case clusterID != nil && *clusterID != v.ClusterID:
		return fmt.Errorf("%w: %s, this cluster is %s", metadata.ErrInconsistentClusterID, *clusterID, v.ClusterID)
	case !v.Quorum.Leading:
		return fmt.Errorf("%w: this is node %d", metadata.ErrNotQuorumLeader, v.Self)
	case node < 0 || directory == [16]byte{}:
		return fmt.Errorf("%w: a voter id and a directory id are required", metadata.ErrInvalidRequest)
	}
	return nil
}
