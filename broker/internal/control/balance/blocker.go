package balance

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// Blocker returns why a move of p to the target replicas cannot finish at present, or "".
func Blocker(m metadata.Image, p *metadata.Partition, target []metadata.NodeID) string {
	if p.Leader == metadata.NoNode {
		return "no leader"
	}
	for _, n := range target {
		switch b, registered := m.Broker(n); {
		case slices.Contains(p.ISR, n):
		case !registered || !b.Active():
			return fmt.Sprintf("node %d is down", n)
		case m.Offline(n, p):
			return fmt.Sprintf("directory offline on node %d", n)
		case m.DirState(n, p.Topic, p.Index).Full:
			return fmt.Sprintf("disk full on node %d", n)
		}
	}
	return ""
}
