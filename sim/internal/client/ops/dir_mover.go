package ops

import (
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// DirMover is a simulated client that moves replicas between the data directories of their nodes. It does not wait for
// a move to finish, so a later request may redirect or cancel one that is in progress.
type DirMover struct {
	cluster  *kafka.Cluster
	turns    *schedule.Turns
	maxPause time.Duration
	rng      *rand.Rand // random stream of the current turn (one scheduled action)

	retired  bool
	inFlight int

	// Accepted counts the replicas whose move was accepted.
	Accepted int64
}

// NewDirMover starts a client that pauses for up to maxPause between turns.
func NewDirMover(c *kafka.Cluster, turns *schedule.Turns, maxPause time.Duration) *DirMover {
	m := &DirMover{cluster: c, turns: turns, maxPause: maxPause, rng: turns.Random()}
	m.scheduleTurn()
	return m
}

// Retire makes the client begin no more operations.
func (m *DirMover) Retire() { m.retired = true }

// Idle reports whether no request is in flight.
func (m *DirMover) Idle() bool { return m.inFlight == 0 }

func (m *DirMover) scheduleTurn() { m.turns.Schedule(kernel.Between(m.rng, 0, m.maxPause), m, 0) }

// Happen runs one turn: it describes the log directories of a random node, and then moves some of that
// node's replicas. It implements kernel.Handler.
func (m *DirMover) Happen(kernel.EventType, uint64) {
	if m.retired {
		return
	}
	rng := m.turns.Begin()
	m.rng = rng
	m.turns.Describe("move replicas between disks")
	node := rng.IntN(m.cluster.Nodes())
	if m.inFlight < m.cluster.Nodes() {
		m.send(node, kmsg.NewPtrDescribeLogDirsRequest(), func(resp kmsg.Response) {
			m.move(node, resp.(*kmsg.DescribeLogDirsResponse).Dirs, rng)
		})
	}
	m.scheduleTurn()
}

// send sends a request to a node. It calls done only if a response arrives before the client retires.
func (m *DirMover) send(node int, req kmsg.Request, done func(kmsg.Response)) {
	m.inFlight++
	m.cluster.SendToNode(node, req, func(resp kmsg.Response, err error) {
		m.inFlight--
		if err == nil && !m.retired {
			done(resp)
		}
	})
}

// move sends a few of a node's replicas to one of its directories. It prefers those with records.
func (m *DirMover) move(node int, dirs []kmsg.DescribeLogDirsResponseDir, rng *rand.Rand) {
	var replicas []kmsg.AlterReplicaLogDirsRequestDirTopic
	for _, d := range dirs {
		for _, t := range d.Topics {
			for _, p := range t.Partitions {
				if p.Size > 0 || rng.IntN(8) == 0 {
					replicas = append(replicas, kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: t.Topic, Partitions: []int32{p.Partition}})
				}
			}
		}
	}
	if len(dirs) < 2 || len(replicas) == 0 {
		return
	}
	rng.Shuffle(len(replicas), func(i, j int) { replicas[i], replicas[j] = replicas[j], replicas[i] })
	target := dirs[rng.IntN(len(dirs))].Dir
	count := min(len(replicas), 1+rng.IntN(3))
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	req.Dirs = []kmsg.AlterReplicaLogDirsRequestDir{{Dir: target, Topics: replicas[:count]}}
	m.send(node, req, func(resp kmsg.Response) {
		m.Accepted += int64(count - len(kafka.ErrorCodes(resp))) // ErrorCodes omits the zero codes
	})
}
