package ops

import (
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// VoterChurn changes the voters as operators do during an outage: through any node, without
// waiting for responses, with early retries, and from stale information. Several do not
// coordinate.
type VoterChurn struct {
	k        *kernel.Kernel
	cluster  *kafka.Cluster
	every    time.Duration
	turns    *schedule.Turns
	rng      *rand.Rand // of this turn
	retired  bool
	inFlight int // requests in flight

	members []quorumMember // as last described

	// Done counts the acknowledged changes by kind.
	Done map[string]int64
}

type quorumMember struct {
	node      int32
	directory [16]byte
	votes     bool
}

// fewestVoters is the number of voters that one client means to keep.
const fewestVoters = 2

// NewVoterChurn starts a client whose longest pause is every.
func NewVoterChurn(k *kernel.Kernel, c *kafka.Cluster, turns *schedule.Turns, every time.Duration) *VoterChurn {
	vc := &VoterChurn{k: k, cluster: c, every: every, turns: turns, rng: turns.Random(), Done: map[string]int64{}}
	vc.scheduleTurn()
	return vc
}

// Retire makes the client begin no more operations.
func (vc *VoterChurn) Retire() { vc.retired = true }

// Idle reports whether no request is in flight.
func (vc *VoterChurn) Idle() bool { return vc.inFlight == 0 }

func (vc *VoterChurn) scheduleTurn() { vc.turns.Schedule(kernel.Between(vc.rng, 0, vc.every), vc, 0) }

// Happen implements kernel.Handler.
func (vc *VoterChurn) Happen(kernel.What, uint64) {
	if vc.retired {
		return
	}
	vc.rng = vc.turns.Begin()
	if vc.rng.IntN(3) == 0 || len(vc.members) == 0 {
		vc.turns.Describe("describe the quorum")
		vc.describe()
	} else {
		vc.turns.Describe("change the voters")
		for range 1 + vc.rng.IntN(3) {
			vc.change()
		}
	}
	vc.scheduleTurn()
}

func (vc *VoterChurn) ask(node int, req kmsg.Request, answer kafka.Answer) {
	vc.inFlight++
	vc.cluster.AskNode(node, req, func(resp kmsg.Response, err error) {
		vc.inFlight--
		answer(resp, err)
	})
}

// describe refreshes the list of members.
func (vc *VoterChurn) describe() {
	vc.ask(vc.rng.IntN(vc.cluster.Nodes()), kafka.DescribeQuorum(), func(resp kmsg.Response, err error) {
		voters, observers, ok := quorumOf(resp)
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

// change adds or removes a random member, and updates the client's own list as if that had succeeded.
func (vc *VoterChurn) change() {
	votes := 0
	for _, m := range vc.members {
		if m.votes {
			votes++
		}
	}
	m := &vc.members[vc.rng.IntN(len(vc.members))]
	if m.votes && votes <= fewestVoters {
		return
	}
	m.votes = !m.votes
	vc.try(*m, 3)
}

// try asks a random node to make m a voter or to remove it, as m.votes says. It makes at most times
// attempts.
func (vc *VoterChurn) try(m quorumMember, times int) {
	what := "voter removed in haste"
	var req kmsg.Request = &kmsg.RemoveRaftVoterRequest{VoterID: m.node, VoterDirectoryID: m.directory}
	if m.votes {
		what = "voter added in haste"
		add := kmsg.NewPtrAddRaftVoterRequest()
		add.VoterID, add.VoterDirectoryID = m.node, m.directory
		add.TimeoutMillis = int32(kernel.Between(vc.rng, 20*time.Millisecond, 2*time.Second).Milliseconds())
		add.AckWhenCommitted = vc.rng.IntN(3) > 0
		req = add
	}
	node := vc.rng.IntN(vc.cluster.Nodes())
	vc.k.Trace.Event(vc.cluster.Name, what, uint64(m.node), uint64(node), 0)
	vc.ask(node, req, func(resp kmsg.Response, err error) {
		switch {
		case err == nil && voterCode(resp) == 0:
			vc.Done[what]++
		case times > 1 && !vc.retired && vc.rng.IntN(2) == 0:
			vc.try(m, times-1)
		}
	})
}
