package metadata

import "slices"

// Restore builds the image of a snapshot at offset. It also returns the changes from m,
// an earlier image of the same log that the snapshot replaces. Its cost is proportional
// to the size of both images.
func Restore(m Image, offset Offset, records []Record) (Image, Delta, error) {
	next, _, err := Apply(Image{}, offset, records)
	if err != nil {
		return Image{}, Delta{}, err
	}
	// computeDelta compares the two images only where the given records point, and a snapshot has no
	// records for removals. So add records that point at whatever m has and next may lack: topics, brokers,
	// broker configs and the directory assignments of replicas. These records are never applied.
	changed := slices.Clone(records)
	for t := range m.Topics() {
		if _, ok := next.TopicByID(t.ID); !ok {
			changed = append(changed, &RemoveTopic{t.ID})
		}
	}
	for b := range m.Brokers() {
		if _, ok := next.Broker(b.Node); !ok {
			changed = append(changed, &UnregisterBroker{b.Node})
		}
	}
	for c := range all(m.brokerConfigs) {
		changed = append(changed, &ConfigureBroker{Node: c.node})
	}
	changed = m.appendReplicaDirs(changed)
	d := computeDelta(m, next, changed)
	// A snapshot also repeats everything that is unchanged, and computeDelta lists partitions, brokers and
	// broker configs without comparing them. Remove those that are the same in both images.
	d.Partitions = slices.DeleteFunc(d.Partitions, func(p *Partition) bool {
		old, ok := m.Partition(p.Topic, p.Index)
		return ok && old.Epoch == p.Epoch
	})
	d.Brokers = slices.DeleteFunc(d.Brokers, func(n NodeID) bool {
		was, ok := m.Broker(n)
		is, still := next.Broker(n)
		// hash covers only the encoded fields, and so ignores the offset at which the registration was
		// applied.
		return ok && still && hash(was) == hash(is)
	})
	d.BrokerConfigs = slices.DeleteFunc(d.BrokerConfigs, func(n NodeID) bool {
		return slices.Equal(m.BrokerConfigs(n), next.BrokerConfigs(n))
	})
	return next, d, nil
}
