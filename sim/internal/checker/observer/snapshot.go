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
	next     metadata.Offset
	previous metadata.Image // of the last check
}

func (c *snapshotChecker) ImageChanged(m *cluster.Machine) {
	if image := m.Node.Image(); image.Offset() >= c.next && !isLarge(c.Cluster) {
		c.next = image.Offset() + snapshotInterval
		if err := checkSnapshot(c.previous, image); err != nil {
			c.Check.Violate("a snapshot restores the metadata", "at offset %d: %v", image.Offset(), err)
		}
		c.previous = image
	}
}

// checkSnapshot restores the snapshot of an image, as a node would that has the earlier image.
func checkSnapshot(earlier, image metadata.Image) error {
	records := image.Records()
	decoded, err := metadata.Decode(metadata.Encode(records))
	if err != nil {
		return err
	}
	restored, delta, err := metadata.Restore(earlier, image.Offset(), decoded)
	if err != nil {
		return err
	}
	// The hash reveals a record that the snapshot omits, and the text a field that its encoding omits.
	if restored.Hash() != image.Hash() || !slices.EqualFunc(records, decoded, func(a, b metadata.Record) bool { return a.String() == b.String() }) {
		return fmt.Errorf("the image differs from its snapshot, %v", decoded)
	}
	if created := topicsOnlyIn(image, earlier); !slices.Equal(sortedIDs(delta.Created), created) {
		return fmt.Errorf("the changes since offset %d create the topics %v, want %v", earlier.Offset(), sortedIDs(delta.Created), created)
	}
	if deleted := topicsOnlyIn(earlier, image); !slices.Equal(sortedIDs(delta.Deleted), deleted) {
		return fmt.Errorf("the changes since offset %d delete the topics %v, want %v", earlier.Offset(), sortedIDs(delta.Deleted), deleted)
	}
	return nil
}

// topicsOnlyIn returns the sorted ids of the topics that image has and other lacks.
func topicsOnlyIn(image, other metadata.Image) []string {
	return sortedIDs(slices.DeleteFunc(slices.Collect(image.AllTopics()), func(t *metadata.Topic) bool {
		_, shared := other.TopicByID(t.ID)
		return shared
	}))
}

func sortedIDs(topics []*metadata.Topic) (ids []string) {
	for _, t := range topics {
		ids = append(ids, t.ID.String())
	}
	slices.Sort(ids)
	return ids
}
