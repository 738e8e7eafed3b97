package evaluation

import (
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/predict"
	"github.com/pawlbroker/pawl/broker/telemetry"
	"github.com/pawlbroker/pawl/sim/kernel"
)

const (
	topicName = "events"
	groupName = "readers"

	modelRecordBytes = 1000
	minuteMillis     = 60_000
	// saveEvery is the number of minutes between two saves of a predictor's state, and so the most that a
	// crash loses.
	saveEvery = 5
)

// RunModel computes each node's telemetry directly from the scenario and gives it to the
// production predictors. No broker runs, and one log stands for all partitions.
func RunModel(s *Scenario) (*Trace, error) {
	trace, log := &Trace{scenario: s}, newModelLog(s)
	var cluster [nodes]modelNode
	var all [nodes]observation
	// Each iteration computes one minute. The post statement adds it to the trace, which advances
	// trace.minutes and ends the loop at the first failure or after the last minute.
	for more := true; more; more = trace.record(&all) {
		now := trace.minutes
		log.advance(now, &s.minutes[now])
		for n := range cluster {
			node := &cluster[n]
			if err := node.restartIfDue(s, now, n); err != nil {
				return nil, err
			}
			node.in.Peers = node.in.Peers[:0]
			for i := range cluster {
				if peer := cluster[i].predictor; i != n && peer != nil {
					node.in.Peers = append(node.in.Peers, peer.Summary())
				}
			}
			all[n] = node.observe(s, now, n, log)
		}
	}
	return trace, nil
}

// modelLog is a segmented log with retention and one consumer group.
type modelLog struct {
	telemetry.Partition
	segments            []modelSegment
	meanRecords         int64 // per minute
	produced, committed int64 // the records of the latest minute, and the group's offset
}

type modelSegment struct{ records, firstMillis, lastMillis int64 }

func newModelLog(s *Scenario) *modelLog {
	l := &modelLog{meanRecords: logUniform(kernel.Stream(s.seed, "rate"), 3000, 300_000)}
	retained := l.bytes(1000 * s.retention)
	l.Partition = telemetry.Partition{Topic: topicName, RetentionMillis: s.retention * minuteMillis, RetentionBytes: -1, SegmentBytes: retained / segmentsPerLog}
	if s.bySize {
		l.RetentionMillis, l.RetentionBytes = -1, retained
	}
	return l
}

// bytes converts an amount of the scenario, in thousandths of a mean minute's writes, to bytes.
func (l *modelLog) bytes(amount int64) int64 { return amount * l.meanRecords / 1000 * modelRecordBytes }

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
		active.records, active.lastMillis, l.NewestMillis, left = active.records+n, wall, wall, left-n
	}
	l.HighWatermark += l.produced
	l.committed = m.consume(l.committed, l.HighWatermark, l.produced, l.meanRecords)
	if m.retentionRemoved {
		l.RetentionMillis, l.RetentionBytes = -1, -1
	}
	for len(l.segments) > 0 && l.expired(l.segments[0], wall) {
		l.LogStart, l.segments = l.LogStart+l.segments[0].records, l.segments[1:]
	}
	l.SizeBytes, l.AppendedBytes = (l.HighWatermark-l.LogStart)*modelRecordBytes, l.HighWatermark*modelRecordBytes
	if l.Segments, l.OldestMillis = len(l.segments), 0; l.Segments > 0 {
		l.OldestMillis = l.segments[0].firstMillis
	}
}

// expired reports whether retention deletes the oldest segment: its last record is too old, or the log
// reaches its size limit even without it.
func (l *modelLog) expired(oldest modelSegment, wall int64) bool {
	return l.RetentionMillis >= 0 && wall-oldest.lastMillis > l.RetentionMillis ||
		l.RetentionBytes >= 0 && (l.HighWatermark-l.LogStart-oldest.records)*modelRecordBytes >= l.RetentionBytes
}

// modelNode is one process, and the state that it has saved.
type modelNode struct {
	predictor *predict.Predictor
	in        predict.Input
	saved     []byte
}

// restartIfDue creates the node's predictor in the first minute and at each restart or crash. After a
// clean restart it has its latest state, and after a crash the state of saveEvery minutes earlier.
func (node *modelNode) restartIfDue(s *Scenario, now, n int) (err error) {
	m := &s.minutes[now]
	// Periodic saves are not modelled. The state is saved only when it will be needed: at a clean restart,
	// and saveEvery minutes before a crash.
	crashesSoon := now+saveEvery < len(s.minutes) && s.minutes[now+saveEvery].crash[n]
	if now > 0 && (m.restart[n] || crashesSoon) {
		if node.saved, err = node.predictor.MarshalBinary(); err != nil {
			return err
		}
	}
	if now > 0 && !m.restart[n] && !m.crash[n] {
		return nil
	}
	node.predictor = predict.New(predict.Config{Node: metadata.NodeID(n), Window: time.Minute, Thresholds: predict.DefaultThresholds()})
	node.in = predict.Input{
		Sample: &telemetry.Sample{},
		Pings:  []predict.Ping{{Node: metadata.NodeID((n + 1) % nodes)}, {Node: metadata.NodeID((n + 2) % nodes)}},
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
	m, sample := &s.minutes[now], node.in.Sample
	sample.Uptime, sample.WallMillis = sample.Uptime+time.Minute, wallMillis(now)
	sample.Partitions = append(sample.Partitions[:0], log.Partition)
	sample.Traffic.BytesIn += log.produced * modelRecordBytes

	disk, used := &sample.Disk, log.SizeBytes+log.bytes(m.otherFiles[n])
	disk.TotalBytes, disk.AppendBytes = log.bytes(s.capacity[n]), sample.Traffic.BytesIn
	disk.FreeBytes, disk.Full = max(disk.TotalBytes-used, 0), used >= disk.TotalBytes
	if log.produced > 0 {
		disk.Commits.Observe(time.Duration(m.commitMicros[n]) * time.Microsecond)
	}
	if m.readError[n] {
		disk.IOErrors++
	}
	for i := range node.in.Pings {
		ping := &node.in.Pings[i]
		ping.Count, ping.SumMicros = ping.Count+1, ping.SumMicros+m.rttMicros[linkBetween(n, int(ping.Node))]
	}
	o := observation{predictor: node.predictor, disk: disk, usedPermille: used / (disk.TotalBytes / 1000)}
	if n == 0 {
		sample.Partitions[0].Leader = true
		node.in.Commits = append(node.in.Commits[:0], predict.Commit{Group: groupName, Topic: topicName, Offset: log.committed})
		o.lag, o.lostRecords = log.HighWatermark-log.committed, log.committed < log.LogStart
	}
	node.predictor.Observe(node.in)
	return o
}
