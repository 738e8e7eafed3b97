package ops

import (
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/internal/client/sequential"
)

// DirMover is a simulated client that moves replicas between the data directories of their nodes. It does not wait for
// a move to finish, so a later request may redirect or cancel one that is in progress.
type DirMover struct {
	*sequential.Client
	moving int // turns whose requests have not completed

	// Accepted counts the replicas whose move was accepted.
	Accepted int64
}

// NewDirMover starts a client that pauses for up to maxPause between turns.
func NewDirMover(c *kafka.Cluster, turns *schedule.Turns, maxPause time.Duration) *DirMover {
	m := &DirMover{Client: sequential.New(c, turns, maxPause)}
	m.TakeTurns(func() { m.Go(m.takeTurn) })
	return m
}

// takeTurn describes the log directories of a random node, and moves some of its replicas. Turns may overlap.
func (m *DirMover) takeTurn() {
	m.Describe("move replicas between disks")
	rng := m.Rand
	node := rng.IntN(m.Conns.Nodes())
	if m.moving >= m.Conns.Nodes() {
		return
	}
	m.moving++
	if resp, err := m.SendToNode(node, kmsg.NewPtrDescribeLogDirsRequest()); err == nil && !m.Retired() {
		m.move(node, resp.(*kmsg.DescribeLogDirsResponse).Dirs, rng)
	}
	m.moving--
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
	if resp, err := m.SendToNode(node, req); err == nil && !m.Retired() {
		m.Accepted += int64(count - len(kafka.ErrorCodes(resp))) // ErrorCodes omits the zero codes
	}
}
