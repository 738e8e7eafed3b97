package sharestate

import (
	"hash/fnv"
	"slices"
)

const maxRecentDeletions = 1024

// recentDeletions has the state epochs of the latest deletions in a shard, one for each group, oldest first. A
// tombstone has no epoch, so without them a delayed initialization would create state that no group knows of.
type recentDeletions []deletion

// A deletion names its group by a hash, since an id may have 32 KiB. A collision only makes a group coordinator
// take a higher epoch.
type deletion struct {
	group uint64
	epoch int32
}

func hashGroup(group string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(group))
	return h.Sum64()
}

// epochOf returns the epoch of a group's last deletion, or unset.
func (ds recentDeletions) epochOf(group string) int32 {
	hash := hashGroup(group)
	if i := slices.IndexFunc(ds, func(d deletion) bool { return d.group == hash }); i >= 0 {
		return ds[i].epoch
	}
	return unset
}

func (ds *recentDeletions) add(group string, epoch int32) {
	latest := deletion{hashGroup(group), max(epoch, ds.epochOf(group))}
	all := append(slices.DeleteFunc(*ds, func(d deletion) bool { return d.group == latest.group }), latest)
	*ds = all[max(len(all)-maxRecentDeletions, 0):]
}
