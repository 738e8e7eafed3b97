package metadata

import (
	"slices"
)

// Delta lists the changes from one image to the next. It omits a topic that was both
// created and deleted in between.
type Delta struct {
	Created    []*Topic     // in record order, as they are in the later image
	Deleted    []*Topic     // as they were in the earlier image
	Configured []*Topic     // existing topics whose configs, name, Trash or Mirror changed
	Renamed    []*Topic     // those of Configured that entered or left the trash
	Partitions []*Partition // new or changed, including those of created topics; sorted by topic id and index
	Brokers    []NodeID     // registered, changed or unregistered; sorted
	// BrokerConfigs lists the brokers whose configs were altered, sorted. It may include EveryBroker and
	// ControllerStaticConfig, the pseudo ids under which cluster-wide configs are stored.
	BrokerConfigs []NodeID
	// LogDirs lists the nodes whose directories have changed in number or state, sorted.
	LogDirs []NodeID
	// ReplicaDirs names the replicas whose directory has changed, possibly more than once.
	ReplicaDirs []*ReplicaDir
	// RemoteLogs lists the new or changed states of tiered partitions in the object store, sorted by topic id and
	// index.
	RemoteLogs []*RemoteLog
	// FeatureLevel is the new level if it was raised, and otherwise zero.
	FeatureLevel FeatureLevel
	// Image is the later image. Only the metadata log sets it.
	Image Image
}

// computeDelta returns the changes from prev to next. It examines only the entities that
// records refer to.
func computeDelta(prev, next Image, records []Record) Delta {
	d := Delta{RemoteLogs: changedRemoteLogs(prev, next, records)}
	if next.featureLevel != prev.featureLevel {
		d.FeatureLevel = next.featureLevel
	}
	seen := map[TopicID]bool{}
	// compareTopic adds a topic to Created, Deleted or Configured by comparing the two images, at most once.
	compareTopic := func(id TopicID) {
		if seen[id] {
			return
		}
		seen[id] = true
		before, existed := prev.TopicByID(id)
		after, exists := next.TopicByID(id)
		switch {
		case existed && !exists:
			d.Deleted = append(d.Deleted, before)
		case exists && !existed:
			d.Created = append(d.Created, after)
		case exists && before.Name != after.Name:
			d.Configured, d.Renamed = append(d.Configured, after), append(d.Renamed, after)
		case exists && (before.Trash != after.Trash || !sameMirror(before.Mirror, after.Mirror) || !slices.Equal(before.Configs, after.Configs)):
			d.Configured = append(d.Configured, after)
		}
	}

	for _, r := range records {
		switch r := r.(type) {
		case *RegisterBroker:
			d.Brokers = append(d.Brokers, r.Node)
		case *BrokerChange:
			d.Brokers = append(d.Brokers, r.Node)
		case *UnregisterBroker:
			d.Brokers = append(d.Brokers, r.Node)
		case *ConfigureBroker:
			d.BrokerConfigs = append(d.BrokerConfigs, r.Node)
		case *LogDirs:
			if before := prev.LogDirs(r.Node); before == nil || !slices.Equal(before.Dirs, next.LogDirs(r.Node).Dirs) {
				d.LogDirs = append(d.LogDirs, r.Node)
			}
		case *ReplicaDir:
			if prev.AssignedDir(r.Node, r.Topic, r.Index) != next.AssignedDir(r.Node, r.Topic, r.Index) {
				d.ReplicaDirs = append(d.ReplicaDirs, r)
			}
		case *AddTopic:
			compareTopic(r.ID)
		case *RemoveTopic:
			compareTopic(r.ID)
		case *ConfigureTopic:
			compareTopic(r.Topic)
		case *SetTrash:
			compareTopic(r.Topic)
		case *Mirror:
			compareTopic(r.Topic)
		case *Partition:
			if p, ok := next.Partition(r.Topic, r.Index); ok {
				d.Partitions = append(d.Partitions, p)
			}
		}
	}

	if !sameDefaults(prev.defaults, next.defaults) {
		d.BrokerConfigs = append(d.BrokerConfigs, ControllerStaticConfig)
	}
	slices.Sort(d.Brokers)
	d.Brokers = slices.Compact(d.Brokers)
	slices.Sort(d.BrokerConfigs)
	d.BrokerConfigs = slices.Compact(d.BrokerConfigs)
	slices.Sort(d.LogDirs)
	d.LogDirs = slices.Compact(d.LogDirs)
	slices.SortStableFunc(d.Partitions, comparePartition)
	// Several records for one partition have all added the same pointer from next, so Compact removes them.
	d.Partitions = slices.Compact(d.Partitions)
	return d
}
