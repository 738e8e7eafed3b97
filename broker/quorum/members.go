package quorum

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// This file has the quorum's membership, the log entries that change it, and their encodings.
//
// One kind of change, the term marker, alters no member. It records a random nonce of the leader's process in the
// history of terms. Nodes compare these histories to detect a fork: two logs with different entries in the same term,
// as after a majority was restored from old copies (terms.go).

// membership is the configuration of a quorum. It is never changed in place.
//
// Invariants, once it is bootstrapped: there is at least one voter; ids are unique; of two
// incarnations of a node, the newer comes later in members.
type membership struct {
	quorum  uint64      // the quorum's id, normally the raft id of the node that bootstrapped it; 0 until then
	members []member    // in the order in which they were added
	roles   []role      // sorted by node
	terms   termHistory // for fork detection; kept here because it is applied and snapshotted with the members
}

// member is one incarnation of a node, that is, the node with one data directory. id is its raft id.
type member struct {
	id    uint64
	voter bool // otherwise a learner, which gets every entry but counts for no majority
}

// role says whether a node should be a voter or an observer (a learner), whereas member.voter says what it is now. A
// role overrides Config.Voters.
type role struct {
	node  NodeID
	voter bool
}

// initialMembership returns a quorum of the given voters, which are sorted by node.
func initialMembership(founder uint64, ids []uint64) membership {
	ms := membership{quorum: founder}
	for _, id := range ids {
		ms.members = append(ms.members, member{id: id, voter: true})
	}
	return ms
}

// find returns the member with a raft id and its index in members, which is -1 if there is none.
func (ms membership) find(id uint64) (m member, at int) {
	for i, m := range ms.members {
		if m.id == id {
			return m, i
		}
	}
	return member{}, -1
}

func (ms membership) contains(id uint64) bool {
	_, at := ms.find(id)
	return at >= 0
}

func (ms membership) isVoter(id uint64) bool {
	m, _ := ms.find(id)
	return m.voter
}

// newestIncarnation returns the latest incarnation of a node.
func (ms membership) newestIncarnation(n NodeID) (m member, ok bool) {
	for _, m := range slices.Backward(ms.members) {
		if nodeOf(m.id) == n {
			return m, true
		}
	}
	return member{}, false
}

// hasSuperseded reports whether a member has a later incarnation.
func (ms membership) hasSuperseded() bool {
	return slices.ContainsFunc(ms.members, func(m member) bool {
		newest, _ := ms.newestIncarnation(nodeOf(m.id))
		return newest.id != m.id
	})
}

// voterIDs returns the raft ids of the voters, ascending.
func (ms membership) voterIDs() []uint64 { return ms.ids(true) }

// learnerIDs returns the raft ids of the learners, ascending.
func (ms membership) learnerIDs() []uint64 { return ms.ids(false) }

func (ms membership) ids(voters bool) []uint64 {
	var ids []uint64
	for _, m := range ms.members {
		if m.voter == voters {
			ids = append(ids, m.id)
		}
	}
	slices.Sort(ids)
	return ids
}

// isSoleVoter reports whether id is the only voter.
func (ms membership) isSoleVoter(id uint64) bool {
	for _, m := range ms.members {
		if m.voter != (m.id == id) {
			return false
		}
	}
	return len(ms.members) > 0
}

// assignedRole returns whether a node's role is voter, and ok if it has a role at all.
func (ms membership) assignedRole(n NodeID) (vote, ok bool) {
	for _, r := range ms.roles {
		if r.node == n {
			return r.voter, true
		}
	}
	return false, false
}

func (ms membership) confState() *raftpb.ConfState {
	return &raftpb.ConfState{Voters: ms.voterIDs(), Learners: ms.learnerIDs()}
}

// matches reports whether cs has the same voters and learners, and is not a joint
// configuration.
func (ms membership) matches(cs *raftpb.ConfState) bool {
	joint := len(cs.GetVotersOutgoing()) > 0 || len(cs.GetLearnersNext()) > 0 || cs.GetAutoLeave()
	return !joint &&
		slices.Equal(ms.voterIDs(), slices.Sorted(slices.Values(cs.GetVoters()))) &&
		slices.Equal(ms.learnerIDs(), slices.Sorted(slices.Values(cs.GetLearners())))
}

// withLearner returns ms with id added as a learner, unless it is a member.
func (ms membership) withLearner(id uint64) membership {
	if ms.contains(id) {
		return ms
	}
	ms.members = append(slices.Clip(ms.members), member{id: id})
	return ms
}

// change is one membership change. Its role, if any, applies to the node of id.
type change struct {
	kind  changeKind
	id    uint64
	role  roleChange
	nonce uint64 // set in a term marker; see termMarker
}

type (
	changeKind = raftpb.ConfChangeType
	roleChange uint8
)

const (
	keepRole roleChange = iota
	assignVoter
	assignObserver
)

const (
	addLearner   = raftpb.ConfChangeAddLearnerNode // also demotes a voter
	addVoter     = raftpb.ConfChangeAddNode        // promotes a learner
	removeMember = raftpb.ConfChangeRemoveNode
	keepMembers  = raftpb.ConfChangeUpdateNode // carries only a role or a term marker
)

// errInvalidChange means that a change does not apply to the membership. The result is the
// same on every node.
var errInvalidChange = errors.New("invalid membership change")

// apply returns the membership after c. In addition to raft's rules, a node must join as a
// learner, and at least one voter must remain.
func (ms membership) apply(c change) (membership, error) {
	m, at := ms.find(c.id)
	ms.members = slices.Clone(ms.members)
	switch {
	case c.kind == addLearner && at < 0:
		ms.members = append(ms.members, member{id: c.id})
	case at < 0:
		return membership{}, fmt.Errorf("%w: %#x is not a member", errInvalidChange, c.id)
	case c.kind == addLearner && m.voter:
		ms.members[at].voter = false
	// A node that has just joined finds itself listed already, because the leader added it to the snapshot
	// that it sent. Move it to the end, where the other nodes append it.
	case c.kind == addLearner:
		ms.members = append(slices.Delete(ms.members, at, at+1), m)
	case c.kind == addVoter:
		ms.members[at].voter = true
	case c.kind == removeMember:
		ms.members = slices.Delete(ms.members, at, at+1)
	}
	if len(ms.voterIDs()) == 0 {
		return membership{}, fmt.Errorf("%w: no voter would be left", errInvalidChange)
	}
	if c.role != keepRole {
		assigned := role{node: nodeOf(c.id), voter: c.role == assignVoter}
		ms.roles = assigned.addTo(ms.roles)
	}
	return ms, nil
}

// addTo returns a copy of roles in which r is the role of its node.
func (r role) addTo(roles []role) []role {
	at, found := slices.BinarySearchFunc(roles, r.node, func(r role, n NodeID) int { return int(r.node) - int(n) })
	roles = slices.Clone(roles)
	if found {
		roles[at] = r
		return roles
	}
	return slices.Insert(roles, at, r)
}

// encode returns the change as entry data, which is raft's ConfChangeV2. The role is its one-byte context,
// and the nonce is in a protobuf field that raft ignores.
func (c change) encode() []byte {
	cc := &raftpb.ConfChangeV2{Changes: []*raftpb.ConfChangeSingle{{Type: c.kind.Enum(), NodeId: &c.id}}}
	if c.role != keepRole {
		cc.Context = []byte{byte(c.role)}
	}
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(cc)
	assertNoError(err)
	if c.nonce != 0 {
		b = appendExtension(b, binary.AppendUvarint(nil, c.nonce))
	}
	return b
}

// decodeChange decodes and validates the data of a change entry.
func decodeChange(b []byte) (change, *raftpb.ConfChangeV2, error) {
	cc := new(raftpb.ConfChangeV2)
	if err := proto.Unmarshal(b, cc); err != nil {
		return change{}, nil, err
	}
	if len(cc.GetChanges()) != 1 || cc.GetTransition() != raftpb.ConfChangeTransitionAuto || len(cc.GetContext()) > 1 {
		return change{}, nil, fmt.Errorf("%d changes at once", len(cc.GetChanges()))
	}
	c := change{kind: cc.Changes[0].GetType(), id: cc.Changes[0].GetNodeId()}
	if len(cc.GetContext()) == 1 {
		c.role = roleChange(cc.GetContext()[0])
	}
	d, extended := takeExtension(cc)
	if extended {
		c.nonce = d.uvarint()
	}
	// addVoter and addLearner are the first and the last of raft's four kinds of change.
	knownKind := addVoter <= c.kind && c.kind <= addLearner
	if d.failed || !knownKind || !isRaftID(c.id) || c.role > assignObserver {
		return change{}, nil, fmt.Errorf("invalid change of kind %d for %#x", c.kind, c.id)
	}
	return c, cc, nil
}

func (c change) String() string {
	s := fmt.Sprintf("%v %s", c.kind, formatID(c.id))
	if c.nonce != 0 {
		s += fmt.Sprintf(" term-marker=%x", c.nonce)
	}
	switch c.role {
	case assignVoter:
		s += " desired=voter"
	case assignObserver:
		s += " desired=observer"
	}
	return s
}

func formatID(id uint64) string { return fmt.Sprintf("%d/%x", nodeOf(id), incarnationOf(id)) }

// appendTo appends ms as uvarints: the quorum id; the number of members, and for each its id
// and 1 if it is a voter; the number of roles, and for each its node and 1 if it is to vote.
// If there is a term history, it follows, and the number of roles has the bit hasTermsFlag.
func (ms membership) appendTo(b []byte) []byte {
	b = binary.AppendUvarint(b, ms.quorum)
	b = binary.AppendUvarint(b, uint64(len(ms.members)))
	for _, m := range ms.members {
		b = appendBool(binary.AppendUvarint(b, m.id), m.voter)
	}
	count := uint64(len(ms.roles))
	if len(ms.terms) > 0 {
		count |= hasTermsFlag
	}
	b = binary.AppendUvarint(b, count)
	for _, r := range ms.roles {
		b = appendBool(binary.AppendUvarint(b, uint64(r.node)), r.voter)
	}
	if len(ms.terms) > 0 {
		b = ms.terms.appendTo(b)
	}
	return b
}

// hasTermsFlag is a flag in the encoded number of roles. It is above maxMembers, so no valid number has this bit.
const hasTermsFlag = 1 << 13

// maxMembers limits both decoding and joins.
const maxMembers = 1000

// membership decodes what appendTo wrote, and fails if an invariant does not hold.
func (d *decoder) membership() membership {
	ms := membership{quorum: d.uvarint()}
	numMembers := d.uvarint()
	for i := uint64(0); i < numMembers && numMembers <= maxMembers && !d.failed; i++ {
		m := member{d.uvarint(), d.flag()}
		if ms.contains(m.id) || !isRaftID(m.id) {
			d.fail()
		}
		ms.members = append(ms.members, m)
	}
	countAndFlag := d.uvarint()
	numRoles := countAndFlag &^ hasTermsFlag
	for i := uint64(0); i < numRoles && numRoles <= maxMembers && !d.failed; i++ {
		r := role{NodeID(d.node()), d.flag()}
		if n := len(ms.roles); n > 0 && ms.roles[n-1].node >= r.node {
			d.fail()
		}
		ms.roles = append(ms.roles, r)
	}
	if countAndFlag&hasTermsFlag != 0 {
		ms.terms = d.termHistory()
		if len(ms.terms) == 0 {
			d.fail()
		}
	}
	if numMembers > maxMembers || numRoles > maxMembers || !isRaftID(ms.quorum) || len(ms.voterIDs()) == 0 {
		d.fail()
	}
	if d.failed {
		return membership{}
	}
	return ms
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

func (ms membership) String() string {
	s := "quorum=" + formatID(ms.quorum) + " voters="
	for i, id := range ms.voterIDs() {
		if i > 0 {
			s += ","
		}
		s += formatID(id)
	}
	for i, id := range ms.learnerIDs() {
		if i == 0 {
			s += " learners="
		} else {
			s += ","
		}
		s += formatID(id)
	}
	// A "wish" is an assigned role: true for voter, false for observer.
	for _, r := range ms.roles {
		s += fmt.Sprintf(" wish=%d:%t", r.node, r.voter)
	}
	if len(ms.terms) > 0 {
		s += fmt.Sprintf(" terms=%d", len(ms.terms))
	}
	return s
}

// sameMembers reports whether a and b have the same members.
func sameMembers(a, b membership) bool {
	return a.quorum == b.quorum && slices.Equal(a.members, b.members)
}
