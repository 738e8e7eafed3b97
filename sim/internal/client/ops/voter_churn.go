package ops

import (
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// VoterChurn is a client that changes the quorum's voters as operators do during an outage: through any node, without
// waiting for responses, with early retries, and from stale information. If a run has several, they do not coordinate.
// The client acts in turns, the times at which the run's schedule calls Happen.
type VoterChurn struct {
	k        *kernel.Kernel
	cluster  *kafka.Cluster
	maxPause time.Duration
	turns    *schedule.Turns
	rng      *rand.Rand // of this turn
	retired  bool
	inFlight int // requests in flight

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
	vc := &VoterChurn{k: k, cluster: c, maxPause: maxPause, turns: turns, rng: turns.Random(), Done: map[string]int64{}}
	vc.scheduleTurn()
	return vc
}

// Retire makes the client begin no more operations.
func (vc *VoterChurn) Retire() { vc.retired = true }

// Idle reports whether no request is in flight.
func (vc *VoterChurn) Idle() bool { return vc.inFlight == 0 }

func (vc *VoterChurn) scheduleTurn() {
	vc.turns.Schedule(kernel.Between(vc.rng, 0, vc.maxPause), vc, 0)
}

// Happen implements kernel.Handler.
func (vc *VoterChurn) Happen(kernel.EventType, uint64) {
	if vc.retired {
		return
	}
	vc.rng = vc.turns.Begin()
	if vc.rng.IntN(3) == 0 || len(vc.members) == 0 {
		vc.turns.Describe("describe the quorum")
		vc.describeQuorum()
	} else {
		vc.turns.Describe("change the voters")
		for range 1 + vc.rng.IntN(3) {
			vc.changeRandomMember()
		}
	}
	vc.scheduleTurn()
}

func (vc *VoterChurn) send(node int, req kmsg.Request, callback kafka.Callback) {
	vc.inFlight++
	vc.cluster.SendToNode(node, req, func(resp kmsg.Response, err error) {
		vc.inFlight--
		callback(resp, err)
	})
}

// describeQuorum refreshes the list of members.
func (vc *VoterChurn) describeQuorum() {
	vc.send(vc.rng.IntN(vc.cluster.Nodes()), kafka.DescribeQuorumRequest(), func(resp kmsg.Response, err error) {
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
	})
}

// changeRandomMember adds or removes a random member, and updates the client's own list as if that had succeeded.
func (vc *VoterChurn) changeRandomMember() {
	voters := 0
	for _, m := range vc.members {
		if m.isVoter {
			voters++
		}
	}
	m := &vc.members[vc.rng.IntN(len(vc.members))]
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
		add.TimeoutMillis = int32(kernel.Between(vc.rng, 20*time.Millisecond, 2*time.Second).Milliseconds())
		add.AckWhenCommitted = vc.rng.IntN(3) > 0
		req = add
	}
	node := vc.rng.IntN(vc.cluster.Nodes())
	vc.k.Trace.Event(vc.cluster.Name, kind, uint64(m.node), uint64(node), 0)
	vc.send(node, req, func(resp kmsg.Response, err error) {
		switch {
		case err == nil && voterChangeCode(resp) == 0:
			vc.Done[kind]++
		case attempts > 1 && !vc.retired && vc.rng.IntN(2) == 0:
			vc.requestChange(m, attempts-1)
		}
	})
}
