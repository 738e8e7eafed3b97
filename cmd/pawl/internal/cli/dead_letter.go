package cli

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/internal/advice"
)

// A dead letter is a record that the broker writes to a share group's dead-letter topic when a source record is
// rejected or reaches the delivery count limit. Its headers say where the source record is, and it may hold a copy.

// deadLetterPrefix begins the keys of the headers that the broker adds to a dead letter (KIP-1191).
const deadLetterPrefix = "__dlq.errors."

// deadLetterEnableSetting is the topic setting without which a topic takes no dead letters.
const deadLetterEnableSetting = "errors.deadletterqueue.group.enable"

// deadLetterPrefixSetting is the broker setting with the prefix that the name of a dead-letter topic must have.
const deadLetterPrefixSetting = "errors.deadletterqueue.topic.name.prefix"

func createDeadLetterTopicCommand(topic string) string {
	return advice.Sprintf("`pawl topic create %s --config %s=true`", topic, deadLetterEnableSetting)
}

// recordAddress identifies a record.
type recordAddress struct {
	topic     string
	topicID   string // if empty, as in Kafka's dead letters, any topic of that name
	partition int32
	offset    int64
}

func (a recordAddress) String() string {
	return fmt.Sprintf("offset %d of %s/%d", a.offset, a.topic, a.partition)
}

// deadLetterHeader returns the value of one of the broker's headers, or "". The last one counts, since the source
// record may have had a header with the same key.
func deadLetterHeader(letter *kgo.Record, name string) string {
	for _, h := range slices.Backward(letter.Headers) {
		if h.Key == deadLetterPrefix+name {
			return string(h.Value)
		}
	}
	return ""
}

// deadLetterSource returns the address of the record that a dead letter stands for.
func deadLetterSource(letter *kgo.Record) (recordAddress, error) {
	topic := deadLetterHeader(letter, "topic")
	partition, partitionErr := strconv.ParseUint(deadLetterHeader(letter, "partition"), 10, 31)
	offset, offsetErr := strconv.ParseUint(deadLetterHeader(letter, "offset"), 10, 63)
	if topic == "" || partitionErr != nil || offsetErr != nil {
		return recordAddress{}, fmt.Errorf("its %s* headers do not name a topic, a partition and an offset", deadLetterPrefix)
	}
	return recordAddress{topic, deadLetterHeader(letter, "topic.id"), int32(partition), int64(offset)}, nil
}

// copiedRecord returns the copy of the source record in a dead letter, or nil if it has none. A record without key
// and value cannot be told from a missing copy.
func copiedRecord(letter *kgo.Record) *kgo.Record {
	if letter.Key == nil && letter.Value == nil {
		return nil
	}
	addedByBroker := func(h kgo.RecordHeader) bool { return strings.HasPrefix(h.Key, deadLetterPrefix) }
	return &kgo.Record{Key: letter.Key, Value: letter.Value, Headers: slices.DeleteFunc(slices.Clone(letter.Headers), addedByBroker)}
}
