package backup

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/internal/backup/backupwire"
	"github.com/pawlbroker/pawl/internal/kclient"
	"github.com/pawlbroker/pawl/storage/record"
)

// appender restores the records of one partition at their original offsets. It fills the offsets that have no committed
// record with gap batches, which span a range of offsets and hold no records.
type appender struct {
	*restoration
	partition kclient.Route
	// sent is the end offset of the partition's log, and buffer holds the batches of [sent, next). A restore that
	// resumes starts both at the offset that the log has already reached.
	sent, next record.Offset
	buffer     []byte
	batches    int // the number of batches in buffer
}

// run appends the part of the backed-up partition p that the log lacks, and then sets the log start offset.
func (a *appender) run(p *Partition) error {
	if a.next > p.End {
		return errForeignRecords
	}
	err := EachCommitted(a.env, p, a.next, func(b record.Batch) error {
		if b.BaseOffset() < a.next {
			return errForeignRecords
		}
		if err := a.skipTo(b.BaseOffset()); err != nil {
			return err
		}
		// The batch must lose its producer id, because the new cluster gives the same ids to other producers.
		b.ClearProducer()
		return a.add(b)
	})
	if err != nil {
		return err
	}
	if err := a.skipTo(p.End); err != nil {
		return err
	}
	if err := a.flush(); err != nil {
		return err
	}
	return a.deleteBelow(p.Start)
}

var errForeignRecords = errors.New("it has records that are not from the backup; delete the topic and repeat the command")

// skipTo adds gap batches up to an offset.
func (a *appender) skipTo(offset record.Offset) error {
	for a.next < offset {
		if err := a.add(record.Gap(a.next, min(offset, a.next+backupwire.MaxRestoreOffsets), record.NoEpoch)); err != nil {
			return err
		}
	}
	return nil
}

// add buffers a batch. It sends the buffer first if the batch would exceed a limit of one request.
func (a *appender) add(b record.Batch) error {
	full := len(a.buffer)+len(b) > a.options.RequestBytes ||
		a.batches == backupwire.MaxRestoreBatches ||
		b.NextOffset()-a.sent > backupwire.MaxRestoreOffsets
	if full {
		if err := a.flush(); err != nil {
			return err
		}
	}
	a.buffer, a.next = append(a.buffer, b...), b.NextOffset()
	a.batches++
	return nil
}

// flush sends the buffer in one Produce request. The request has pawl's Restore tag, which makes the broker keep the
// batches' offsets and timestamps.
func (a *appender) flush() error {
	if a.batches == 0 {
		return nil
	}
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: brokerTimeoutMillis, Topics: []kmsg.ProduceRequestTopic{{
		Topic: a.partition.Topic, TopicID: a.partition.TopicID,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: a.partition.Partition, Records: a.buffer}},
	}}}
	backupwire.Restore.Set(&req.UnknownTags)
	resp, err := send[*kmsg.ProduceResponse](a.client, a.partition.Leader, req)
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return kclient.ErrIncomplete
	}
	result := resp.Topics[0].Partitions[0]
	err = kclient.BrokerError(result.ErrorCode, result.ErrorMessage)
	if errors.Is(err, kerr.OffsetOutOfRange) { // an earlier request was appended, although it seemed to fail
		return kclient.Transient(err)
	}
	if err != nil {
		return err
	}
	offsets, bytes := int64(a.next-a.sent), int64(len(a.buffer))
	a.sent, a.buffer, a.batches = a.next, a.buffer[:0], 0
	return a.meter.add(offsets, bytes)
}

func (a *appender) deleteBelow(start record.Offset) error {
	if start == 0 {
		return nil
	}
	req := &kmsg.DeleteRecordsRequest{TimeoutMillis: brokerTimeoutMillis, Topics: []kmsg.DeleteRecordsRequestTopic{{
		Topic: a.partition.Topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: a.partition.Partition, Offset: int64(start)}},
	}}}
	resp, err := send[*kmsg.DeleteRecordsResponse](a.client, a.partition.Leader, req)
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return kclient.ErrIncomplete
	}
	if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); err != nil {
		return fmt.Errorf("set the log start offset to %d: %w", start, err)
	}
	return nil
}
