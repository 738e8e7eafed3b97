package evaluation

import (
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/predict"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// This file evaluates failure prediction (package predict) on an arithmetic model of a cluster. A Scenario gives the
// load and the state of the hardware for each minute, and a Trace collects the predictors' scores until the first
// failure. The variable now is the index of the current minute.

const (
	topicName = "events"
	groupName = "readers"

	modelRecordBytes = 1000
	minuteMillis     = 60_000
	// saveIntervalMinutes is the number of minutes between two saves of a predictor's state, and so the most that a
	// crash loses.
	saveIntervalMinutes = 5
)

// RunModel computes each node's telemetry directly from the scenario and gives it to the
// production predictors. No broker runs, and one log stands for all partitions.
func RunModel(s *Scenario) (*Trace, error) {
	trace := &Trace{scenario: s}
	log := newModelLog(s)
	var cluster [numNodes]modelNode
	var observations [numNodes]observation
	for {
		now := trace.minutes
		log.advance(now, &s.minutes[now])
		for n := range cluster {
			node := &cluster[n]
			if err := node.restartIfDue(s, now, n); err != nil {
				return nil, err
			}
			node.input.Peers = node.input.Peers[:0]
			for i := range cluster {
				if peer := cluster[i].predictor; i != n && peer != nil {
					node.input.Peers = append(node.input.Peers, peer.Summary())
				}
			}
			observations[n] = node.observe(s, now, n, log)
		}
		if more := trace.record(&observations); !more {
			return trace, nil
		}
	}
}

// modelLog is a segmented log with retention and one consumer group.
type modelLog struct {
	telemetry.Partition
	segments    []modelSegment
	meanRecords int64 // per minute
	produced    int64 // records in the latest minute
	committed   int64 // the group's offset
}

type modelSegment struct{ records, firstMillis, lastMillis int64 }

func newModelLog(s *Scenario) *modelLog {
	l := &modelLog{meanRecords: logUniform(kernel.Stream(s.seed, "rate"), 3000, 300_000)}
	retained := l.toBytes(1000 * s.retentionMinutes)
	l.Partition = telemetry.Partition{
		Topic:           topicName,
		RetentionMillis: s.retentionMinutes * minuteMillis,
		RetentionBytes:  -1,
		SegmentBytes:    retained / segmentsPerLog,
	}
	if s.retentionBySize {
		l.RetentionMillis, l.RetentionBytes = -1, retained
	}
	return l
}

// toBytes converts an amount of the scenario, in thousandths of a mean minute's writes, to bytes.
func (l *modelLog) toBytes(amount int64) int64 {
	return amount * l.meanRecords / 1000 * modelRecordBytes
}

// wallMillis returns the time at the end of a minute.
func wallMillis(minute int) int64 { return int64(minute+1) * minuteMillis }

// advance applies one minute to the log: it appends the load, moves the group's offset and applies
// retention.
func (l *modelLog) advance(now int, m *minute) {
	wall := wallMillis(now)
	l.produced = m.load * l.meanRecords / 1000
	perSegment := l.SegmentBytes / modelRecordBytes
	for left := l.produced; left > 0; {
		if len(l.segments) == 0 || l.segments[len(l.segments)-1].records == perSegment {
			l.segments = append(l.segments, modelSegment{firstMillis: wall})
		}
		active := &l.segments[len(l.segments)-1]
		n := min(left, perSegment-active.records)
		active.records += n
		active.lastMillis = wall
		l.NewestMillis = wall
		left -= n
	}
	l.HighWatermark += l.produced
	l.committed = m.nextGroupOffset(l.committed, l.HighWatermark, l.produced, l.meanRecords)

	if m.retentionRemoved {
		l.RetentionMillis, l.RetentionBytes = -1, -1
	}
	for len(l.segments) > 0 && l.expired(l.segments[0], wall) {
		l.LogStart += l.segments[0].records
		l.segments = l.segments[1:]
	}

	l.SizeBytes = (l.HighWatermark - l.LogStart) * modelRecordBytes
	l.AppendedBytes = l.HighWatermark * modelRecordBytes
	l.Segments = len(l.segments)
	l.OldestMillis = 0
	if l.Segments > 0 {
		l.OldestMillis = l.segments[0].firstMillis
	}
}

// expired reports whether retention deletes the oldest segment: its last record is too old, or the log
// reaches its size limit even without it.
func (l *modelLog) expired(oldest modelSegment, wall int64) bool {
	tooOld := l.RetentionMillis >= 0 && wall-oldest.lastMillis > l.RetentionMillis
	bytesWithout := (l.HighWatermark - l.LogStart - oldest.records) * modelRecordBytes
	tooLarge := l.RetentionBytes >= 0 && bytesWithout >= l.RetentionBytes
	return tooOld || tooLarge
}

// modelNode is one process, and the state that it has saved.
type modelNode struct {
	predictor *predict.Predictor
	input     predict.Input
	saved     []byte
}

// restartIfDue creates the node's predictor in the first minute and at each restart or crash. After a
// clean restart it has its latest state, and after a crash the state of saveIntervalMinutes minutes earlier.
func (node *modelNode) restartIfDue(s *Scenario, now, n int) (err error) {
	m := &s.minutes[now]
	// Periodic saves are not modelled. The state is saved only when it will be needed: at a clean restart,
	// and saveIntervalMinutes minutes before a crash.
	crashesSoon := now+saveIntervalMinutes < len(s.minutes) && s.minutes[now+saveIntervalMinutes].crash[n]
	if now > 0 && (m.restart[n] || crashesSoon) {
		if node.saved, err = node.predictor.MarshalBinary(); err != nil {
			return err
		}
	}
	if now > 0 && !m.restart[n] && !m.crash[n] {
		return nil
	}
	node.predictor = predict.New(predict.Config{Node: metadata.NodeID(n), Window: time.Minute, Thresholds: predict.DefaultThresholds()})
	node.input = predict.Input{
		Sample: &telemetry.Sample{},
		Pings:  []predict.Ping{{Node: metadata.NodeID((n + 1) % numNodes)}, {Node: metadata.NodeID((n + 2) % numNodes)}},
	}
	if node.saved != nil {
		if err := node.predictor.UnmarshalBinary(node.saved); err != nil {
			return err
		}
	}
	if m.crash[n] {
		node.predictor.Crashed()
	}
	// Save at once, so that another crash soon after does not lose this one.
	node.saved, err = node.predictor.MarshalBinary()
	return err
}

// observe computes the telemetry of node n for a minute and feeds it to the node's predictor. Node 0 is
// the leader.
func (node *modelNode) observe(s *Scenario, now, n int, log *modelLog) observation {
	m := &s.minutes[now]
	sample := node.input.Sample
	sample.Uptime += time.Minute
	sample.WallMillis = wallMillis(now)
	sample.Partitions = append(sample.Partitions[:0], log.Partition)
	sample.Traffic.BytesIn += log.produced * modelRecordBytes

	disk := &sample.Disk
	used := log.SizeBytes + log.toBytes(m.otherFiles[n])
	disk.TotalBytes = log.toBytes(s.capacity[n])
	disk.AppendBytes = sample.Traffic.BytesIn
	disk.FreeBytes = max(disk.TotalBytes-used, 0)
	disk.Full = used >= disk.TotalBytes
	if log.produced > 0 {
		disk.Commits.Observe(time.Duration(m.commitMicros[n]) * time.Microsecond)
	}
	if m.readError[n] {
		disk.IOErrors++
	}
	for i := range node.input.Pings {
		ping := &node.input.Pings[i]
		ping.Count++
		ping.SumMicros += m.rttMicros[linkBetween(n, int(ping.Node))]
	}

	o := observation{predictor: node.predictor, disk: disk, usedPermille: used / (disk.TotalBytes / 1000)}
	if n == 0 {
		sample.Partitions[0].Leader = true
		node.input.Commits = append(node.input.Commits[:0], predict.Commit{Group: groupName, Topic: topicName, Offset: log.committed})
		o.lag = log.HighWatermark - log.committed
		o.lostRecords = log.committed < log.LogStart
	}
	node.predictor.Observe(node.input)
	return o
}
