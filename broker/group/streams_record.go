package group

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/group/internal/task"
	"github.com/pawlbroker/pawl/broker/group/internal/topology"
)

// This file encodes and decodes the records of streams groups, with the helpers of consumer_record.go.
// newValue starts a value with its version, and endStruct ends a struct with an empty list of tagged fields.
// decodeValue takes one function that reads the fields, and an optional one that reads each tagged field.
//
// Source: StreamsGroup*Key.json and StreamsGroup*Value.json.

// Key versions of the records of streams groups. Kafka does not use 18.
const (
	streamsEpochKey       = 17 // the group epoch
	streamsMemberKey      = 19 // a member's metadata
	streamsTargetEpochKey = 20 // the epoch of the target assignment
	streamsTargetKey      = 21 // a member's target assignment
	streamsProgressKey    = 22 // a member's epoch and current assignment
	streamsTopologyKey    = 23 // the topology
)

func isStreamsKey(version uint16) bool {
	return version == streamsEpochKey || (version >= streamsMemberKey && version <= streamsTopologyKey)
}

// streamsKey is the key of a record of a streams group.
type streamsKey struct {
	kind          uint16
	group, member string
}

func (k streamsKey) hasMember() bool {
	return k.kind == streamsMemberKey || k.kind == streamsTargetKey || k.kind == streamsProgressKey
}

func (k streamsKey) encode() []byte {
	b := kbin.AppendString(binary.BigEndian.AppendUint16(nil, k.kind), k.group)
	if k.hasMember() {
		b = kbin.AppendString(b, k.member)
	}
	return b
}

func decodeStreamsKey(b []byte) (recordKey, error) {
	r := kbin.Reader{Src: b}
	k := streamsKey{kind: r.Uint16()}
	k.group = r.String()
	if k.hasMember() {
		k.member = r.String()
	}
	if r.Complete() != nil || len(r.Src) > 0 {
		return nil, fmt.Errorf("%w: key of version %d", errMalformed, k.kind)
	}
	return k, nil
}

// write appends a record of the group. member is empty for a key without one, and a nil value is a tombstone.
func (g *streamsGroup) write(kind uint16, member string, value []byte, out *Out) {
	out.Records = append(out.Records, Record{streamsKey{kind, g.id, member}.encode(), value})
}

// appendStructs appends an array of structs without tagged fields.
func appendStructs[T any](b []byte, list []T, appendFields func([]byte, T) []byte) []byte {
	b = kbin.AppendCompactArrayLen(b, len(list))
	for _, element := range list {
		b = endStruct(appendFields(b, element))
	}
	return b
}

// readStructs is the inverse of appendStructs.
func readStructs[T any](r *kbin.Reader, readFields func(*kbin.Reader) T) (list []T) {
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		list = append(list, readFields(r))
		skipTags(r)
	}
	return list
}

func appendKeyValue(b []byte, kv keyValue) []byte {
	return kbin.AppendCompactString(kbin.AppendCompactString(b, kv.key), kv.value)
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
func (e streamsEpoch) encode() []byte {
	const numTags = 2
	b := kbin.AppendInt32(newValue(), e.epoch)
	b = kbin.AppendInt64(b, e.topicsHash)
	b = append(b, numTags)
	b = appendTag(b, validatedTopologyTag, kbin.AppendInt32(nil, e.validatedTopology))
	return appendTag(b, assignmentConfigsTag, appendStructs(nil, e.configs, appendKeyValue))
}

func appendTag(b []byte, tag byte, field []byte) []byte {
	b = append(b, tag)
	b = kbin.AppendUvarint(b, uint32(len(field)))
	return append(b, field...)
}

func decodeStreamsEpoch(b []byte) (streamsEpoch, error) {
	e := initialStreamsEpoch
	err := decodeValue(b, func(r *kbin.Reader) {
		e.epoch = r.Int32()
		e.topicsHash = r.Int64()
	}, func(tag uint32, r *kbin.Reader) {
		switch tag {
		case validatedTopologyTag:
			e.validatedTopology = r.Int32()
		case assignmentConfigsTag:
			e.configs = readStructs(r, readKeyValue)
		}
	})
	return e, err
}

// encodeMetadata returns a StreamsGroupMemberMetadataValue.
func (m *streamsMetadata) encodeMetadata() []byte {
	b := kbin.AppendCompactNullableString(newValue(), m.instance)
	b = kbin.AppendCompactNullableString(b, m.rack)
	b = kbin.AppendCompactString(b, m.clientID)
	b = kbin.AppendCompactString(b, m.clientHost)
	b = kbin.AppendInt32(b, m.rebalanceTimeoutMillis)
	b = kbin.AppendInt32(b, m.topologyEpoch)
	b = kbin.AppendCompactString(b, m.process)
	// A nullable struct begins with -1 for null, and otherwise with 1.
	if m.endpoint == nil {
		b = kbin.AppendInt8(b, -1)
	} else {
		b = kbin.AppendCompactString(kbin.AppendInt8(b, 1), m.endpoint.Host)
		b = endStruct(kbin.AppendUint16(b, m.endpoint.Port))
	}
	return endStruct(appendStructs(b, m.tags, appendKeyValue))
}

func decodeStreamsMetadata(b []byte) (m streamsMetadata, err error) {
	err = decodeValue(b, func(r *kbin.Reader) {
		m.instance = r.CompactNullableString()
		m.rack = r.CompactNullableString()
		m.clientID = r.CompactString()
		m.clientHost = r.CompactString()
		m.rebalanceTimeoutMillis = r.Int32()
		m.topologyEpoch = r.Int32()
		m.process = r.CompactString()
		if marker := r.Int8(); marker >= 0 {
			m.endpoint = &kmsg.Endpoint{Host: r.CompactString(), Port: r.Uint16()}
			skipTags(r)
		}
		m.tags = sortedByKey(readStructs(r, readKeyValue))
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
			b = appendInts(kbin.AppendCompactString(b, ids.SubtopologyID), ids.Partitions)
			if !withEpochs || role != task.Active {
				b = endStruct(b)
				continue
			}
			epochs := make([]int32, len(ids.Partitions))
			for i, partition := range ids.Partitions {
				t, _ := set.Find(task.ID{Subtopology: ids.SubtopologyID, Partition: partition})
				epochs[i] = t.Epoch
			}
			b = endStructWithTag0(b, appendInts(nil, epochs))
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
			partitions := readInts(r)
			var epochs []int32
			eachTag(r, func(tag uint32, r *kbin.Reader) {
				if tag == 0 && role == task.Active {
					epochs = readInts(r)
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
	return endStruct(appendTasks(newValue(), set, withEpochs))
}

func decodeTaskTarget(b []byte) (set task.Set, err error) {
	err = decodeValue(b, func(r *kbin.Reader) { set = readTasks(r).WithoutEpochs() }, nil)
	return set, err
}

// streamsStateBase is the difference between a member state in these records and a reconcile.State.
const streamsStateBase = 1

// encodeTaskProgress returns a StreamsGroupCurrentMemberAssignmentValue.
func encodeTaskProgress(p task.Progress) []byte {
	const withEpochs = true
	b := kbin.AppendInt32(newValue(), p.Epoch)
	b = kbin.AppendInt32(b, p.PreviousEpoch)
	b = kbin.AppendInt8(b, int8(p.State)+streamsStateBase)
	b = appendTasks(b, p.Assigned, withEpochs)
	b = appendTasks(b, p.Revoking, withEpochs)
	return endStruct(b)
}

func decodeTaskProgress(b []byte) (p task.Progress, err error) {
	err = decodeValue(b, func(r *kbin.Reader) {
		p.Epoch = r.Int32()
		p.PreviousEpoch = r.Int32()
		p.State = reconcile.State(r.Int8() - streamsStateBase)
		p.Assigned = readTasks(r)
		p.Revoking = readTasks(r)
	}, nil)
	if err == nil && (p.State < reconcile.Stable || p.State > reconcile.Unreleased) {
		err = fmt.Errorf("%w: member state %d", errUnknownRecord, p.State+streamsStateBase)
	}
	return p, err
}

// encodeTopology returns a StreamsGroupTopologyValue.
func encodeTopology(t *topology.Topology) []byte {
	b := kbin.AppendInt32(newValue(), t.Epoch)
	return endStruct(appendStructs(b, t.Subtopologies, appendSubtopology))
}

func decodeTopology(b []byte) (*topology.Topology, error) {
	var spec topology.Spec
	err := decodeValue(b, func(r *kbin.Reader) {
		spec.Epoch = r.Int32()
		spec.Subtopologies = readStructs(r, readSubtopology)
	}, nil)
	if err != nil {
		return nil, err
	}
	return topology.New(spec)
}

func appendSubtopology(b []byte, sub topology.Subtopology) []byte {
	b = kbin.AppendCompactString(b, sub.SubtopologyID)
	b = appendStrings(b, sub.SourceTopics)
	b = appendStrings(b, sub.SourceTopicRegex)
	b = appendStructs(b, sub.StateChangelogTopics, appendTopicInfo)
	b = appendStrings(b, sub.RepartitionSinkTopics)
	b = appendStructs(b, sub.RepartitionSourceTopics, appendTopicInfo)
	return appendStructs(b, sub.CopartitionGroups, appendCopartitionGroup)
}

func readSubtopology(r *kbin.Reader) topology.Subtopology {
	return topology.Subtopology{
		SubtopologyID:           r.CompactString(),
		SourceTopics:            readStrings(r),
		SourceTopicRegex:        readStrings(r),
		StateChangelogTopics:    readStructs(r, readTopicInfo),
		RepartitionSinkTopics:   readStrings(r),
		RepartitionSourceTopics: readStructs(r, readTopicInfo),
		CopartitionGroups:       readStructs(r, readCopartitionGroup),
	}
}

func appendCopartitionGroup(b []byte, group topology.CopartitionGroup) []byte {
	b = appendShorts(b, group.SourceTopics)
	b = appendShorts(b, group.SourceTopicRegex)
	return appendShorts(b, group.RepartitionSourceTopics)
}

func readCopartitionGroup(r *kbin.Reader) topology.CopartitionGroup {
	return topology.CopartitionGroup{SourceTopics: readShorts(r), SourceTopicRegex: readShorts(r), RepartitionSourceTopics: readShorts(r)}
}

func appendTopicInfo(b []byte, topic kmsg.TopicInfo) []byte {
	b = kbin.AppendCompactString(b, topic.Topic)
	b = kbin.AppendInt32(b, topic.NumPartitions)
	b = kbin.AppendInt16(b, topic.ReplicationFactor)
	return appendStructs(b, topic.Configs, func(b []byte, c kmsg.TopicInfoConfig) []byte {
		return appendKeyValue(b, keyValue{c.Key, c.Value})
	})
}

func readTopicInfo(r *kbin.Reader) kmsg.TopicInfo {
	return kmsg.TopicInfo{
		Topic: r.CompactString(), NumPartitions: r.Int32(), ReplicationFactor: r.Int16(),
		Configs: readStructs(r, func(r *kbin.Reader) kmsg.TopicInfoConfig {
			return kmsg.TopicInfoConfig{Key: r.CompactString(), Value: r.CompactString()}
		}),
	}
}

func appendShorts(b []byte, list []int16) []byte {
	b = kbin.AppendCompactArrayLen(b, len(list))
	for _, n := range list {
		b = kbin.AppendInt16(b, n)
	}
	return b
}

func readShorts(r *kbin.Reader) (list []int16) {
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		list = append(list, r.Int16())
	}
	return list
}
