package wire

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage/record"
)

// SkipLostRequest returns the request that gives up the lost records of a tiered partition within [from, to). Its
// offset is invalid, so that a broker that does not know the tagged fields deletes nothing.
func SkipLostRequest(topic string, partition int32, from, to record.Offset) *kmsg.DeleteRecordsRequest {
	p := kmsg.DeleteRecordsRequestTopicPartition{Partition: partition, Offset: -2}
	SetTag(&p.UnknownTags, tagSkipFrom, int64(from))
	SetTag(&p.UnknownTags, tagSkipTo, int64(to))
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.Version = 2
	req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{p}}}
	return req
}

// SkippedRange returns the range of a SkipLostRequest, or false for an ordinary deletion.
func SkippedRange(p *kmsg.DeleteRecordsRequestTopicPartition) (from, to record.Offset, ok bool) {
	first, _ := GetTag(&p.UnknownTags, tagSkipFrom)
	end, ok := GetTag(&p.UnknownTags, tagSkipTo)
	return record.Offset(first), record.Offset(end), ok
}
