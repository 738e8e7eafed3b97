package migration

import (
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/links"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/record"
)

// localClients are the clients of the destination. They may begin to write before the cutover.
type localClients struct {
	*migration
	loops    loops
	writer   *producer
	reader   client
	serial   int
	hasMoved bool // a commit of movedGroup was acknowledged
}

func (l *localClients) start() {
	l.writer, l.reader = &producer{client: l.dest.newClient()}, l.dest.newClient()
	if l.oneIn(2) {
		l.loops.add(l.migration, 200*time.Millisecond, func() { _ = l.write(history.Partition{Topic: pick(l.rng, eventsTopic, tableTopic)}) })
	}
	l.loops.add(l.migration, 400*time.Millisecond, func() {
		if !l.hasMoved && l.oneIn(5) {
			_, err := l.reader.sendToCoordinator(groupKey, movedGroup, kafka.OffsetCommitRequest(movedGroup, consumed, 0, links.LocalPrefix))
			l.hasMoved = err == nil
		}
		_ = l.checkOffsets()
	})
}

func (l *localClients) write(to history.Partition) error {
	l.serial++
	value := fmt.Append(nil, links.LocalPrefix, l.serial)
	offset, err := l.writer.produce(to, record.NewBuilder().Append(l.process.Wall(), value, value))
	if err == nil {
		l.report(l.watcher.mirror(to).VerifyAcknowledged(offset, value))
	}
	return err
}

// checkOffsets checks the groups' offsets on the destination, unless it cannot read them.
func (l *localClients) checkOffsets() error {
	if l.hasMoved {
		own, err := l.reader.committed(movedGroup, consumed)
		if err != nil {
			return err
		}
		l.require(own.Offset == 0 && *own.Metadata == links.LocalPrefix, links.CheckLocal, "a local commit was replaced: offset %d", own.Offset)
	}
	copied, err := l.reader.committed(consumerGroup, consumed)
	if err != nil || copied.Offset < 0 {
		return err
	}
	end, err := l.reader.offset(consumed, kclient.Latest)
	if err == nil {
		l.require(record.Offset(copied.Offset) <= min(end, l.load.written), links.CheckOffsets,
			"an offset is too high: %d, but the mirror ends at %d, and the source's is at most %d", copied.Offset, end, l.load.written)
		l.require(copied.LeaderEpoch < 0, links.CheckOffsets, "an offset has a leader epoch: %d", copied.LeaderEpoch)
	}
	return err
}
