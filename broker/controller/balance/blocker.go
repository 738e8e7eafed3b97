package balance

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// BlockedReason returns why a move of p to the target replicas cannot finish at present, or "".
func BlockedReason(image metadata.Image, p *metadata.Partition, target []metadata.NodeID) string {
	if p.Leader == metadata.NoNode {
		return "no leader"
	}
	for _, n := range target {
		if slices.Contains(p.ISR, n) {
			continue
		}
		b, registered := image.Broker(n)
		switch {
		case !registered || !b.Active():
			return fmt.Sprintf("node %d is down", n)
		case image.Offline(n, p):
			return fmt.Sprintf("directory offline on node %d", n)
		case image.DirState(n, p.Topic, p.Index).Full:
			return fmt.Sprintf("disk full on node %d", n)
		}
	}
	if image.LosesStore(p, target) {
		return fmt.Sprintf("node %d cannot use the object store, so no target replica could serve the uploaded records; "+
			"correct its store, or choose other nodes", target[0])
	}
	if image.AwaitsObjects(p) {
		return "waiting for the object store, which must have the records that a remaining replica has skipped"
	}
	return ""
}
