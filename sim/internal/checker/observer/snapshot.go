package observer

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// snapshotInterval is the number of metadata offsets between two checks.
const snapshotInterval = 16

// snapshotChecker checks that a snapshot would restore the metadata, also in states in which no node takes one.
type snapshotChecker struct {
	base
	next metadata.Offset
}

func (c *snapshotChecker) ImageChanged(m *cluster.Machine) {
	if image := m.Node.Image(); image.Offset() >= c.next && !isLarge(c.Cluster) {
		c.next = image.Offset() + snapshotInterval
		if err := checkSnapshot(image); err != nil {
			c.Check.Violate("a snapshot restores the metadata", "at offset %d: %v", image.Offset(), err)
		}
	}
}

func checkSnapshot(image metadata.Image) error {
	records := image.Records()
	decoded, err := metadata.Decode(metadata.Encode(records))
	if err != nil {
		return err
	}
	restored, _, err := metadata.Apply(metadata.Image{}, image.Offset(), decoded)
	if err != nil {
		return err
	}
	// The hash reveals a record that the snapshot omits, and the text a field that its encoding omits.
	if restored.Hash() != image.Hash() || !slices.EqualFunc(records, decoded, func(a, b metadata.Record) bool { return a.String() == b.String() }) {
		return fmt.Errorf("the image differs from its snapshot, %v", decoded)
	}
	return nil
}
