package streams

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/task"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/topology"
)

func appendKeyValue(b []byte, kv keyValue) []byte {
	return format.AppendString(format.AppendString(b, kv.key), kv.value)
}

func readKeyValue(r *kbin.Reader) keyValue { return keyValue{r.CompactString(), r.CompactString()} }

// sortedByKey sorts list in place, and keeps the first value of each key.
func sortedByKey(list []keyValue) []keyValue {
	slices.SortStableFunc(list, func(a, b keyValue) int { return strings.Compare(a.key, b.key) })
	return slices.CompactFunc(list, func(a, b keyValue) bool { return a.key == b.key })
}

// The tagged fields of a StreamsGroupMetadataValue.
const (
	validatedTopologyTag = 0
	assignmentConfigsTag = 1
)

// encode returns a StreamsGroupMetadataValue.
func (e groupEpoch) encode() []byte {
	const numTags = 2
	b := kbin.AppendInt32(format.NewValue(), e.epoch)
	b = kbin.AppendInt64(b, e.topicsHash)
	b = append(b, numTags)
	b = format.AppendTag(b, validatedTopologyTag, kbin.AppendInt32(nil, e.validatedTopology))
	return format.AppendTag(b, assignmentConfigsTag, format.AppendStructs(nil, e.configs, appendKeyValue))
}

func decodeEpoch(b []byte) (groupEpoch, error) {
	e := initialEpoch
	err := format.DecodeValue(b, func(r *kbin.Reader) {
		e.epoch = r.Int32()
		e.topicsHash = r.Int64()
	}, func(tag uint32, r *kbin.Reader) {
		switch tag {
		case validatedTopologyTag:
			e.validatedTopology = r.Int32()
		case assignmentConfigsTag:
			e.configs = format.ReadStructs(r, readKeyValue)
		}
	})
	return e, err
}

// encodeMetadata returns a StreamsGroupMemberMetadataValue.
func (m *memberMetadata) encodeMetadata() []byte {
	b := format.AppendNullableString(format.NewValue(), m.instance)
	b = format.AppendNullableString(b, m.rack)
	b = format.AppendString(b, m.clientID)
	b = format.AppendString(b, m.clientHost)
	b = kbin.AppendInt32(b, m.rebalanceTimeoutMillis)
	b = kbin.AppendInt32(b, m.topologyEpoch)
	b = format.AppendString(b, m.process)
	// A nullable struct begins with -1 for null, and otherwise with 1.
	if m.endpoint == nil {
		b = kbin.AppendInt8(b, -1)
	} else {
		b = format.AppendString(kbin.AppendInt8(b, 1), m.endpoint.Host)
		b = format.EndStruct(kbin.AppendUint16(b, m.endpoint.Port))
	}
	return format.EndStruct(format.AppendStructs(b, m.tags, appendKeyValue))
}

func decodeMetadata(b []byte) (m memberMetadata, err error) {
	err = format.DecodeValue(b, func(r *kbin.Reader) {
		m.instance = r.CompactNullableString()
		m.rack = r.CompactNullableString()
		m.clientID = r.CompactString()
		m.clientHost = r.CompactString()
		m.rebalanceTimeoutMillis = r.Int32()
		m.topologyEpoch = r.Int32()
		m.process = r.CompactString()
		if marker := r.Int8(); marker >= 0 {
			m.endpoint = &kmsg.Endpoint{Host: r.CompactString(), Port: r.Uint16()}
			format.SkipTags(r)
		}
		m.tags = sortedByKey(format.ReadStructs(r, readKeyValue))
	}, nil)
	return m, err
}

// appendTasks appends the arrays of active, standby and warm-up tasks. With withEpochs, the active tasks have
// their assignment epochs as tagged field 0.
func appendTasks(b []byte, set task.Set, withEpochs bool) []byte {
	for _, role := range [...]task.Role{task.Active, task.Standby} {
		list := set.List(role)
		b = kbin.AppendCompactArrayLen(b, len(list))
		for _, ids := range list {
			b = format.AppendInts(format.AppendString(b, ids.SubtopologyID), ids.Partitions)
			if !withEpochs || role != task.Active {
				b = format.EndStruct(b)
				continue
			}
			epochs := make([]int32, len(ids.Partitions))
			for i, partition := range ids.Partitions {
				t, _ := set.Find(task.ID{Subtopology: ids.SubtopologyID, Partition: partition})
				epochs[i] = t.Epoch
			}
			b = format.EndStructWithTag0(b, format.AppendInts(nil, epochs))
		}
	}
	return kbin.AppendCompactArrayLen(b, 0) // pawl assigns no warm-up tasks
}

// readTasks is the inverse of appendTasks. It reads any warm-up tasks as standby tasks.
func readTasks(r *kbin.Reader) task.Set {
	var tasks []task.Task
	for _, role := range [...]task.Role{task.Active, task.Standby, task.Standby} {
		for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
			subtopology := r.CompactString()
			partitions := format.ReadInts(r)
			var epochs []int32
			format.EachTag(r, func(tag uint32, r *kbin.Reader) {
				if tag == 0 && role == task.Active {
					epochs = format.ReadInts(r)
				}
			})
			for i, partition := range partitions {
				t := task.Task{ID: task.ID{Subtopology: subtopology, Partition: partition}, Role: role}
				if len(epochs) == len(partitions) {
					t.Epoch = epochs[i]
				}
				tasks = append(tasks, t)
			}
		}
	}
	return task.NewSet(tasks)
}

// encodeTaskTarget returns a StreamsGroupTargetAssignmentMemberValue.
func encodeTaskTarget(set task.Set) []byte {
	const withEpochs = false
	return format.EndStruct(appendTasks(format.NewValue(), set, withEpochs))
}

func decodeTaskTarget(b []byte) (set task.Set, err error) {
	err = format.DecodeValue(b, func(r *kbin.Reader) { set = readTasks(r).WithoutEpochs() }, nil)
	return set, err
}

// stateBase is the difference between a member state in these records and a reconcile.State.
const stateBase = 1

// encodeTaskProgress returns a StreamsGroupCurrentMemberAssignmentValue.
func encodeTaskProgress(p task.Progress) []byte {
	const withEpochs = true
	b := kbin.AppendInt32(format.NewValue(), p.Epoch)
	b = kbin.AppendInt32(b, p.PreviousEpoch)
	b = kbin.AppendInt8(b, int8(p.State)+stateBase)
	b = appendTasks(b, p.Assigned, withEpochs)
	b = appendTasks(b, p.Revoking, withEpochs)
	return format.EndStruct(b)
}

func decodeTaskProgress(b []byte) (p task.Progress, err error) {
	err = format.DecodeValue(b, func(r *kbin.Reader) {
		p.Epoch = r.Int32()
		p.PreviousEpoch = r.Int32()
		p.State = reconcile.State(r.Int8() - stateBase)
		p.Assigned = readTasks(r)
		p.Revoking = readTasks(r)
	}, nil)
	if err == nil && (p.State < reconcile.Stable || p.State > reconcile.Unreleased) {
		err = fmt.Errorf("%w: member state %d", format.ErrUnknownRecord, p.State+stateBase)
	}
	return p, err
}

// encodeTopology returns a StreamsGroupTopologyValue.
func encodeTopology(t *topology.Topology) []byte {
	b := kbin.AppendInt32(format.NewValue(), t.Epoch)
	return format.EndStruct(format.AppendStructs(b, t.Subtopologies, appendSubtopology))
}

func decodeTopology(b []byte) (*topology.Topology, error) {
	var spec topology.Spec
	err := format.DecodeValue(b, func(r *kbin.Reader) {
		spec.Epoch = r.Int32()
		spec.Subtopologies = format.ReadStructs(r, readSubtopology)
	}, nil)
	if err != nil {
		return nil, err
	}
	return topology.New(spec)
}

func appendSubtopology(b []byte, sub topology.Subtopology) []byte {
	b = format.AppendString(b, sub.SubtopologyID)
	b = format.AppendStrings(b, sub.SourceTopics)
	b = format.AppendStrings(b, sub.SourceTopicRegex)
	b = format.AppendStructs(b, sub.StateChangelogTopics, appendTopicInfo)
	b = format.AppendStrings(b, sub.RepartitionSinkTopics)
	b = format.AppendStructs(b, sub.RepartitionSourceTopics, appendTopicInfo)
	return format.AppendStructs(b, sub.CopartitionGroups, appendCopartitionGroup)
}

func readSubtopology(r *kbin.Reader) topology.Subtopology {
	return topology.Subtopology{
		SubtopologyID:           r.CompactString(),
		SourceTopics:            format.ReadStrings(r),
		SourceTopicRegex:        format.ReadStrings(r),
		StateChangelogTopics:    format.ReadStructs(r, readTopicInfo),
		RepartitionSinkTopics:   format.ReadStrings(r),
		RepartitionSourceTopics: format.ReadStructs(r, readTopicInfo),
		CopartitionGroups:       format.ReadStructs(r, readCopartitionGroup),
	}
}

func appendCopartitionGroup(b []byte, group topology.CopartitionGroup) []byte {
	b = format.AppendShorts(b, group.SourceTopics)
	b = format.AppendShorts(b, group.SourceTopicRegex)
	return format.AppendShorts(b, group.RepartitionSourceTopics)
}

func readCopartitionGroup(r *kbin.Reader) topology.CopartitionGroup {
	return topology.CopartitionGroup{SourceTopics: format.ReadShorts(r), SourceTopicRegex: format.ReadShorts(r), RepartitionSourceTopics: format.ReadShorts(r)}
}

func appendTopicInfo(b []byte, topic kmsg.TopicInfo) []byte {
	b = format.AppendString(b, topic.Topic)
	b = kbin.AppendInt32(b, topic.NumPartitions)
	b = kbin.AppendInt16(b, topic.ReplicationFactor)
	return format.AppendStructs(b, topic.Configs, func(b []byte, c kmsg.TopicInfoConfig) []byte {
		return appendKeyValue(b, keyValue{c.Key, c.Value})
	})
}

func readTopicInfo(r *kbin.Reader) kmsg.TopicInfo {
	return kmsg.TopicInfo{
		Topic: r.CompactString(), NumPartitions: r.Int32(), ReplicationFactor: r.Int16(),
		Configs: format.ReadStructs(r, func(r *kbin.Reader) kmsg.TopicInfoConfig {
			return kmsg.TopicInfoConfig{Key: r.CompactString(), Value: r.CompactString()}
		}),
	}
}
