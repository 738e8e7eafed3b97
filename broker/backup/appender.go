package backup

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/logcopy"
	"github.com/pawlbroker/pawl/storage/record"
)

// appender restores the committed records of one partition at their original offsets.
type appender struct {
	*restoration
	partition kclient.Route
	queue     logcopy.Queue // begins at the end offset of the partition's log
}

var errForeignRecords = errors.New("it has records that are not from the backup; delete the topic and repeat the command")

// run appends the part of the backed-up partition p that the log lacks, and then sets the log start offset.
func (a *appender) run(p *Partition) error {
	if a.queue.Next > p.End {
		return errForeignRecords
	}
	err := EachCommitted(a.env, p, a.queue.Next, func(b record.Batch) (err error) {
		if b.BaseOffset() < a.queue.Next {
			return errForeignRecords
		}
		a.queue.Add(slices.Clone(b)) // b would keep its whole chunk in memory
		for err == nil && a.queue.Overflows(a.options.RequestBytes) {
			err = a.send()
		}
		return err
	})
	if err != nil {
		return err
	}
	a.queue.SkipTo(p.End)
	for err == nil && !a.queue.Empty() {
		err = a.send()
	}
	if err != nil || p.Start == 0 {
		return err
	}
	err = logcopy.SetStart(a.client.Client, logcopy.Write{Route: a.partition, Start: p.Start})[0]
	return wrapf(err, "set the log start offset to %d", p.Start)
}

// send appends the front of the queue.
func (a *appender) send() error {
	base := a.queue.Base
	records := a.queue.Take(a.options.RequestBytes)
	err := logcopy.Append(a.client.Client, logcopy.Write{Route: a.partition, Records: records})[0]
	if errors.Is(err, kerr.OffsetOutOfRange) { // an earlier request was appended, although it seemed to fail
		return kclient.Transient(err)
	}
	if err != nil {
		return err
	}
	return a.meter.add(int64(a.queue.Base-base), int64(len(records)))
}
