package relay

import (
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// NamesTopics reports whether the requests of an API have Request.Topics.
func NamesTopics(key kmsg.Key) bool {
	return failsPerTopic(key) || key == kmsg.ShareFetch || key == kmsg.ShareAcknowledge
}

// NamesPartitions reports whether Request.Topics has partitions for an API.
func NamesPartitions(key kmsg.Key) bool {
	return NamesTopics(key) && key != kmsg.Metadata && key != kmsg.CreateTopics
}

// field returns a field of a message. kmsg names the fields of all APIs alike.
func field(m message, name string) reflect.Value { return reflect.ValueOf(m).Elem().FieldByName(name) }

// topicsOf returns the topics of a request, with their partitions. The caller holds mu.
func (l *link) topicsOf(body kmsg.Request) map[string][]int32 {
	key := kmsg.Key(body.Key())
	if !NamesTopics(key) {
		return nil
	}
	names := map[string][]int32{}
	if fetch, ok := body.(*kmsg.ShareFetchRequest); ok { // it names only the changes to its session
		if fetch.ShareSessionEpoch == 0 || l.shareTopics == nil {
			l.shareTopics = names
		}
		names = l.shareTopics
	}
	for _, topic := range field(body, "Topics").Seq2() {
		name := l.client.relay.topicName(topic)
		indexes := names[name]
		if NamesPartitions(key) {
			for _, partition := range topic.FieldByName("Partitions").Seq2() {
				indexes = append(indexes, partitionIndex(partition))
			}
		}
		slices.Sort(indexes)
		names[name] = slices.Compact(indexes)
	}
	return names
}

// partitionIndex resolves an entry of a list Partitions.
func partitionIndex(entry reflect.Value) int32 { return int32(entry.FieldByName("Partition").Int()) }

// topicName resolves an entry of a list Topics, which has a name or an id. The caller holds mu.
func (r *Relay) topicName(entry reflect.Value) string {
	if name := reflect.Indirect(entry.FieldByName("Topic")); name.IsValid() && name.String() != "" {
		return name.String()
	}
	if id := entry.FieldByName("TopicID"); id.IsValid() {
		return r.topics[id.Interface().([16]byte)]
	}
	return ""
}
