package controller

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/impact"
)

// checkTieringDisabled rejects the settings after if they disable the tiering of t while a replica has skipped records
// that others have on disk. Those would be lost too, and the request confirms only the loss of what is on no disk.
func (d *draft) checkTieringDisabled(t *metadata.Topic, after []metadata.Config) error {
	if !t.Tiered() || (&metadata.Topic{Configs: after}).Tiered() {
		return nil
	}
	for p := range d.image.Partitions(t.ID) {
		skippers, below := d.image.SkippedBy(p, p.Replicas...)
		if len(skippers) == 0 {
			continue
		}
		return fmt.Errorf("%w: otherwise %v; wait until the local retention has passed that offset on all replicas, "+
			"or give the records up with pawl topic trim %s --partition %d --before %d; to keep them, "+
			"set local.retention.ms=-2 and local.retention.bytes=-2, move the partition off node %d, and move it back",
			metadata.ErrInvalidConfig, impact.DisableTiering(t.Name, p.Index, int32(skippers[0]), int64(below)), t.Name, p.Index, below, skippers[0])
	}
	return nil
}

// cannotReadSkipped reports whether node n has skipped records of p, and cannot read them from the object store either.
func (d *draft) cannotReadSkipped(p *metadata.Partition, n metadata.NodeID) bool {
	skippers, _ := d.image.SkippedBy(p, n)
	return len(skippers) > 0 && hasNoStore(d.image, n)
}
