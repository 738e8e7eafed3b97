package remotetopic

// This file compares the histories of a topic, which a cluster and its copies have written to one store.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	"github.com/pawlbroker/pawl/internal/objstore"
)

// holds reports whether a log has an object, or another upload of its records as far as the descriptors tell.
func holds(leaves []remotelog.Object, o remotelog.Object) bool {
	i := remotelog.Find(leaves, o.Base)
	if i == len(leaves) {
		return false
	}
	l := leaves[i]
	return l.Base == o.Base && l.Next == o.Next && l.Bytes == o.Bytes && l.MaxTimestamp == o.MaxTimestamp && l.LastEpoch == o.LastEpoch
}

// candidates returns the objects that may continue the log. Those of a history that has diverged from it may not,
// even if their offsets fit.
func (p *Partition) candidates(others []storeclaim.Topic) (*remotelog.Listing, error) {
	log, diverged := p.log, map[remotelog.ID]bool{}
	for _, t := range others {
		if t.ID != log.Topic || int(log.Index) >= len(t.Partitions) || len(log.Objects) == 0 {
			continue
		}
		last := log.Objects[len(log.Objects)-1]
		other, err := t.RemoteLog(int(log.Index))
		if err != nil || other.Start >= last.Next {
			continue
		}
		leaves, _, err := p.stored.Expand(other.Objects, last.Base)
		if err != nil {
			return nil, err
		}
		if !holds(leaves, last) {
			for _, o := range leaves {
				diverged[o.ID] = true
			}
		}
	}
	listing := *p.stored
	listing.IDs = slices.DeleteFunc(slices.Clone(listing.IDs), func(id remotelog.ID) bool { return diverged[id] })
	return &listing, nil
}

// Extra describes the offsets at which t has stored objects that other histories of the topic lack, or returns "".
func (t *Topic) Extra(others []*Topic) string {
	var ranges []string
	for i, p := range t.Partitions {
		extra := slices.DeleteFunc(slices.Clone(p.leaves), func(o remotelog.Object) bool {
			return p.stored.Size(o.ID) == 0 || slices.ContainsFunc(others, func(other *Topic) bool {
				return i < len(other.Partitions) && holds(other.Partitions[i].leaves, o)
			})
		})
		if len(extra) > 0 {
			ranges = append(ranges, fmt.Sprintf("partition %d offsets %d to %d", i, max(extra[0].Base, p.Start), extra[len(extra)-1].Next-1))
		}
	}
	return strings.Join(ranges, ", ")
}

// covers reports whether the topic has the records of one of its data objects, or has deleted them.
func (t *Topic) covers(partition int32, id remotelog.ID) bool {
	if partition < 0 || int(partition) >= len(t.Partitions) {
		return false
	}
	p := t.Partitions[partition]
	if id.Generation != p.log.Generation {
		return id.Generation < p.log.Generation
	}
	if i := remotelog.Find(p.leaves, id.Base); id.Next <= p.Start || i < len(p.leaves) && p.leaves[i].ID == id {
		return true
	}
	o, err := p.stored.Describe(id)
	return err == nil && holds(p.leaves, o)
}

// Strays are data objects of one partition that no history covers.
type Strays struct {
	remotelog.Partition
	IDs []remotelog.ID
}

// Overlap describes the topic's offsets from the first of its strays on, or returns "".
func (t *Topic) Overlap(s Strays) string {
	i, first := int(s.Partition.Partition), s.IDs[0].Base
	if i < 0 || i >= len(t.Partitions) || first >= t.Partitions[i].End {
		return ""
	}
	return fmt.Sprintf("partition %d offsets %d to %d", i, first, t.Partitions[i].End-1)
}

// FindStrays lists a store. histories has the surveyed topics by their ids.
func FindStrays(source objstore.Store, histories map[[16]byte][]*Topic) (found []Strays, err error) {
	objects, err := objstore.ListAll(source, remotelog.Prefix)
	slices.SortStableFunc(objects, func(a, b objstore.Object) int { return strings.Compare(a.Key, b.Key) })
	for _, o := range objects {
		p, id, ok := remotelog.ParseKey(o.Key)
		if !ok || id.Level > 0 || slices.ContainsFunc(histories[p.Topic], func(t *Topic) bool { return t.covers(p.Partition, id) }) {
			continue
		}
		if len(found) == 0 || found[len(found)-1].Partition != p {
			found = append(found, Strays{Partition: p})
		}
		last := &found[len(found)-1]
		last.IDs = append(last.IDs, id)
	}
	return found, err
}
