package ops

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/internal/client/sequential"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// VoterChurn is a client that changes the quorum's voters as operators do during an outage: through any node, without
// waiting for responses, with early retries, and from stale information. If a run has several, they do not coordinate.
type VoterChurn struct {
	k      *kernel.Kernel
	client *sequential.Client

	members []quorumMember // as last described

	// Stable is the highest id of the nodes that the client leaves alone.
	Stable int32
	// Done counts the acknowledged changes by kind.
	Done map[string]int64
}

type quorumMember struct {
	node      int32
	directory [16]byte
	isVoter   bool
}

// minVoters is the number of voters below which a client removes none, going by its own list of members.
const minVoters = 2

// NewVoterChurn starts a client that pauses for up to maxPause between turns.
func NewVoterChurn(k *kernel.Kernel, c *kafka.Cluster, turns *schedule.Turns, maxPause time.Duration) *VoterChurn {
	vc := &VoterChurn{k: k, client: sequential.New(c, turns, maxPause), Done: map[string]int64{}}
	vc.client.TakeTurns(vc.takeTurn)
	return vc
}

// Retire makes the client begin no more operations.
func (vc *VoterChurn) Retire() { vc.client.Retire() }

// Idle reports whether no request is in flight.
func (vc *VoterChurn) Idle() bool { return vc.client.Idle() }

// HandleEvent implements kernel.Handler.
func (vc *VoterChurn) HandleEvent(what kernel.EventType, arg uint64) {
	vc.client.HandleEvent(what, arg)
}

func (vc *VoterChurn) takeTurn() {
	if vc.client.Rand.IntN(3) == 0 || len(vc.members) == 0 {
		vc.client.Describe("describe the quorum")
		vc.client.Go(vc.describeQuorum)
	} else {
		vc.client.Describe("change the voters")
		for range 1 + vc.client.Rand.IntN(3) {
			vc.client.Go(vc.changeRandomMember)
		}
	}
}

// describeQuorum refreshes the list of members.
func (vc *VoterChurn) describeQuorum() {
	resp, _ := vc.client.SendToNode(vc.client.Rand.IntN(vc.client.Conns.Nodes()), kafka.DescribeQuorumRequest())
	voters, observers, ok := decodeQuorum(resp)
	if !ok {
		return
	}
	vc.members = vc.members[:0]
	for _, v := range voters {
		vc.members = append(vc.members, quorumMember{v.ReplicaID, v.ReplicaDirectoryID, true})
	}
	for _, o := range observers {
		vc.members = append(vc.members, quorumMember{o.ReplicaID, o.ReplicaDirectoryID, false})
	}
}

// changeRandomMember adds or removes a random member, and updates the client's own list as if that had succeeded.
func (vc *VoterChurn) changeRandomMember() {
	voters := 0
	for _, m := range vc.members {
		if m.isVoter {
			voters++
		}
	}
	m := &vc.members[vc.client.Rand.IntN(len(vc.members))]
	if m.node <= vc.Stable || m.isVoter && voters <= minVoters {
		return
	}
	m.isVoter = !m.isVoter
	const maxAttempts = 3
	vc.requestChange(*m, maxAttempts)
}

// requestChange asks a random node to make m a voter or to remove it, as m.isVoter says. It sends at most attempts
// requests.
func (vc *VoterChurn) requestChange(m quorumMember, attempts int) {
	kind := "voter removed in haste"
	var req kmsg.Request = &kmsg.RemoveRaftVoterRequest{VoterID: m.node, VoterDirectoryID: m.directory}
	if m.isVoter {
		kind = "voter added in haste"
		add := kmsg.NewPtrAddRaftVoterRequest()
		add.VoterID, add.VoterDirectoryID = m.node, m.directory
		add.TimeoutMillis = int32(kernel.Between(vc.client.Rand, 20*time.Millisecond, 2*time.Second).Milliseconds())
		add.AckWhenCommitted = vc.client.Rand.IntN(3) > 0
		req = add
	}
	node := vc.client.Rand.IntN(vc.client.Conns.Nodes())
	vc.k.Trace.Event(vc.client.Conns.Name, kind, uint64(m.node), uint64(node), 0)
	resp, _ := vc.client.SendToNode(node, req)
	switch {
	case kafka.ErrorCode(resp) == 0:
		vc.Done[kind]++
	case attempts > 1 && !vc.client.Retired() && vc.client.Rand.IntN(2) == 0:
		vc.requestChange(m, attempts-1)
	}
}
