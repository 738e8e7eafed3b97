package logcopy

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/storage/record"
)

// brokerTimeoutMillis is how long a leader may wait for its followers.
const brokerTimeoutMillis = 5000

// Write is a change of one partition. The writes of one call must have the same leader.
type Write struct {
	kclient.Route
	Records []byte        // for Append, from Queue.Take
	Start   record.Offset // for SetStart
	Tags    kmsg.Tags     // of the partition's entry in the request
}

func byTopic(writes []Write) [][]Write {
	return kclient.GroupBy(writes, func(w Write) string { return w.Topic })
}

// Append appends batches at their own offsets, waits until they are committed, and returns an error for each write.
// Batches that do not begin at the log end offset get OFFSET_OUT_OF_RANGE, so a retry cannot duplicate them.
func Append(c *kclient.Client, writes ...Write) []error {
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: brokerTimeoutMillis}
	backupwire.Restore.Set(&req.UnknownTags)
	for _, topic := range byTopic(writes) {
		t := kmsg.ProduceRequestTopic{Topic: topic[0].Topic, TopicID: topic[0].TopicID}
		for _, w := range topic {
			t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: w.Partition, Records: w.Records, UnknownTags: w.Tags})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := kclient.Send[*kmsg.ProduceResponse](c, writes[0].Leader, req)
	found := entries[error]{}
	if err == nil {
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				found.add(t.Topic, t.TopicID, p.Partition, new(kclient.BrokerError(p.ErrorCode, p.ErrorMessage)))
			}
		}
	}
	return errorsOf(writes, found, err)
}

// SetStart advances log start offsets, and returns an error for each write.
func SetStart(c *kclient.Client, writes ...Write) []error {
	req := &kmsg.DeleteRecordsRequest{TimeoutMillis: brokerTimeoutMillis}
	for _, topic := range byTopic(writes) {
		t := kmsg.DeleteRecordsRequestTopic{Topic: topic[0].Topic}
		for _, w := range topic {
			t.Partitions = append(t.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: w.Partition, Offset: int64(w.Start), UnknownTags: w.Tags})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := kclient.Send[*kmsg.DeleteRecordsResponse](c, writes[0].Leader, req)
	found := entries[error]{}
	if err == nil {
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				found.add(t.Topic, [16]byte{}, p.Partition, new(kerr.ErrorForCode(p.ErrorCode)))
			}
		}
	}
	return errorsOf(writes, found, err)
}

func errorsOf(writes []Write, found entries[error], requestErr error) (errs []error) {
	missing := cmp.Or(requestErr, kclient.ErrIncomplete)
	for _, w := range writes {
		errs = append(errs, *cmp.Or(found.of(w.Route), &missing))
	}
	return errs
}
