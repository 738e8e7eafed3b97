package script

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage/record"
)

// rollSegments writes records that are hours old and partly out of order. Their timestamps alone must decide where
// segments roll and which expire, also after a restart.
func rollSegments(e *env) {
	const (
		hour              = record.Timestamp(time.Hour / time.Millisecond)
		records           = 16
		recordsPerSegment = 4
		valueBytes        = 1000
	)
	e.boot(1, 1, cluster.Setting("log.retention.check.interval.ms", 100))
	e.CleanupTopics[topic] = true
	e.create(topic, 1, 1)
	e.configure(topic, "retention.ms", "-1")
	e.configure(topic, "segment.ms", fmt.Sprint(int64(2*hour)))
	e.configure(topic, "segment.bytes", fmt.Sprint(recordsPerSegment*valueBytes+valueBytes/2)) // with room for the headers

	now, retention := e.Clocks.Now(), hour*record.Timestamp(e.rng.IntN(records))+hour/2
	var bases []record.Offset
	var first record.Timestamp // of the active segment
	logStart := record.Offset(records)
	for offset := range record.Offset(records) {
		timestamp := now - hour*record.Timestamp(records-int(offset)+e.rng.IntN(4))
		if offset == 0 || timestamp-first > 2*hour || offset-bases[len(bases)-1] == recordsPerSegment {
			bases, first = append(bases, offset), timestamp
		}
		if now-timestamp < retention {
			logStart = min(logStart, bases[len(bases)-1])
		}
		e.produce(acksAll, message{timestamp: timestamp, valueBytes: valueBytes})
		if e.oneIn(8) {
			e.restart(1)
		}
	}
	var got []record.Offset
	for s := range e.replica(1).View.Segments() {
		got = append(got, s.Base)
	}
	e.requireEqual("the base offsets of the segments", got, bases)
	if e.oneIn(3) {
		e.restoreWithRetention(fmt.Sprint(int64(retention)))
	} else {
		e.configure(topic, "retention.ms", fmt.Sprint(int64(retention)))
	}
	e.await("old segments expire", func() bool { return e.replica(1).LogStart >= logStart })
	e.requireEqual("the log start offset", e.replica(1).LogStart, logStart)
}

// restoreWithRetention treats the topic's records as restored ones, whose retention must wait until it is released.
func (e *env) restoreWithRetention(millis string) {
	e.configure(topic, metadata.RestorePendingConfig, "true")
	e.configure(topic, "retention.ms", millis)
	e.configure(topic, metadata.RestorePendingConfig, "false")
	e.never(time.Second, "a restored record expires", func() bool { return e.replica(1).LogStart > 0 })
	release := kafka.SetConfigRequest(kmsg.ConfigResourceTypeTopic, topic, "retention.ms", millis)
	wire.SetTag(&release.Resources[0].UnknownTags, wire.TagTrashSkip, 1)
	e.request(1, release)
}
