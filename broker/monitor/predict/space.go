package predict

import (
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// spaceForecaster forecasts when each data directory will be full, that is, when its free space falls to the
// disk reserve and writes stop. It divides the used space in two:
//
//   - The tracked logs are all but the compacted and the nearly empty ones. Each gets a logModel, which
//     projects its size from its write rate and its retention limits.
//   - Everything else, called other, is projected at the rate at which it has been growing.
//
// Time is counted in windows, the intervals between two calls of observe. Rates are in bytes per window, multiplied by
// fixedPointOne. A directory's eta is the number of windows until the growth of both parts has consumed its
// usable space. Its Trigger fires a warning once the eta has stayed low for long enough.
//
// The write rates and the write history, which tells when the present records will expire, are kept here for
// the whole node. They thus stay valid when a replica moves to another directory. The rest of the state is in
// each directory's dirSpace.
type spaceForecaster struct {
	logs    map[logKey]*logRate
	round   int64 // counts the calls of measureLogs
	history writeHistory
	moving  bool // a replica was moving between directories at the end of the last window
}

// dirSpace is the forecast of one directory.
type dirSpace struct {
	// otherGrowth is the growth of everything but the tracked logs: compacted logs and other files.
	otherGrowth steadyRate
	trigger     Trigger
	full        bool // the disk is full now; setFull updates this between windows

	// The latest measurement. totalBytes is 0 before the first.
	// otherBytes is the size of the other files less the size of the disk, and so negative; see measure.
	otherBytes, totalBytes   int64
	replicas, futureReplicas int

	// The latest forecast. eta is the windows until the disk is full, usableBytes the free space above the
	// reserve, and writeRate the sum of the rates of the tracked logs.
	eta, usableBytes, writeRate int64
	growthBytes                 int64 // the net growth during the next forecastWindows()
	wasFull                     bool  // full at the time of the forecast
	fastestTopic                string
}

// dirLogs is the tracked logs of a directory in one window.
type dirLogs struct {
	models          []logModel
	size, writeRate int64 // sums over models

	// topic is that of the last log added, and fastestTopic the one that grows most so far. topicGrowth and
	// fastestGrowth are the bytes that each will gain in the next slowTimeConstant windows.
	topic, fastestTopic        string
	topicGrowth, fastestGrowth int64
}

// add includes a log and updates the fastest growing topic. Logs must be added in topic order.
func (l *dirLogs) add(topic string, m logModel) {
	l.models = append(l.models, m)
	l.writeRate = min(l.writeRate+m.rate, maxValue)
	l.size += m.size
	if topic != l.topic {
		l.topic = topic
		l.topicGrowth = 0
	}
	l.topicGrowth += m.sizeAt(slowTimeConstant) - m.size
	if l.topicGrowth > l.fastestGrowth {
		l.fastestTopic = topic
		l.fastestGrowth = l.topicGrowth
	}
}

// logKey abbreviates a topic id, which is random, and a partition index.
type logKey int64

func logKeyOf(p *telemetry.Partition) logKey {
	return logKey((binary.BigEndian.Uint64(p.TopicID[8:]) ^ uint64(p.Index)<<32) % maxValue)
}

// logRate is the rate at which a log is written, in bytes per window.
type logRate struct {
	rate
	appendedBytes int64 // cumulative
	lastSeenRound int64 // a value of spaceForecaster.round; 0 if the log is known only from the saved state
}

// observe updates the forecast and the trigger of each directory; states[i] is the state of dirs[i]. It
// returns the windows until the first of them is full, which may be Never. It returns NoScore if no
// directory's space is known, which a TotalBytes of 0 indicates.
func (f *spaceForecaster) observe(w window, partitions []telemetry.Partition, dirs []telemetry.Dir, states []directory, t Threshold) int64 {
	var logs []dirLogs
	if slices.ContainsFunc(dirs, func(space telemetry.Dir) bool { return space.TotalBytes > 0 }) {
		logs = f.measureLogs(w, partitions, len(dirs))
	}
	score := int64(NoScore)
	wasMoving := f.moving
	f.moving = false
	for i := range dirs {
		dir := &dirs[i]
		space := &states[i].space
		space.eta = NoScore
		space.full = dir.Full
		space.wasFull = dir.Full
		if dir.FutureReplicas > 0 {
			f.moving = true
		}
		if dir.TotalBytes > 0 {
			space.measure(w, dir, &logs[i], wasMoving)
			space.forecast(logs[i].models)
			if score == NoScore || space.eta < score {
				score = space.eta
			}
		}
		space.trigger.Observe(space.eta, t)
	}
	return score
}

// forecast sets eta and growthBytes from the latest measurement and the models of the directory's logs.
func (d *dirSpace) forecast(models []logModel) {
	d.eta = firstWindowWhere(func(t int64) bool { return d.growthAfter(models, t) >= d.usableBytes })
	d.growthBytes = d.growthAfter(models, d.forecastWindows())
}

func (d *dirSpace) setFull(full bool) (changed bool) {
	changed = d.full != full
	d.full = full
	return changed
}

// forecastWindows is the number of windows that the latest forecast covers.
func (d *dirSpace) forecastWindows() int64 { return max(min(d.eta, horizonWindows), 1) }

// minTrackedBytes keeps nearly empty logs from costing memory. They count as other files.
const minTrackedBytes = 256

// measureLogs updates the write rates and the write history, and returns the tracked logs of each directory.
func (f *spaceForecaster) measureLogs(w window, partitions []telemetry.Partition, dirCount int) []dirLogs {
	f.round++
	logs := make([]dirLogs, dirCount)
	written := int64(0)
	for i := range partitions {
		p := &partitions[i]
		if p.Compacted || max(p.SizeBytes, p.AppendedBytes) < minTrackedBytes {
			continue
		}
		rate, bytes := f.observeAppends(w, p)
		model := diskModel(w, localLog(p), rate) // of a tiered log, only the part on disk counts
		// Every model uses the history, but only the logs with a time limit add to it.
		model.history = &f.history
		if model.maxAge >= 0 {
			written += bytes
		}
		logs[p.Dir].add(p.Topic, model)
	}
	f.history.add(written)
	// Drop the logs that are gone, except in the first windows after a start. A log whose rate was restored
	// from the saved state may not be open yet.
	if f.round > warmupWindows {
		maps.DeleteFunc(f.logs, func(_ logKey, l *logRate) bool { return l.lastSeenRound != f.round })
	}
	return logs
}

// measure records the space of a directory. wasMoving says whether any replica of the node was
// moving when the window began.
func (d *dirSpace) measure(w window, dir *telemetry.Dir, logs *dirLogs, wasMoving bool) {
	// The size of the other files is the total less the free space and the tracked logs. Only its changes
	// matter, so otherBytes omits the total. On pooled storage the total shrinks when other volumes grow, and
	// that then counts as growth too.
	otherBytes := -dir.FreeBytes - logs.size
	// A volume that has grown by over a quarter was resized, so the jump in its free space is no trend.
	enlarged := dir.TotalBytes-d.totalBytes > d.totalBytes/4
	// The copy of a moving replica and its leftover original are not growth that continues. So skip a window
	// in which a replica was moving here (a future replica), or one has finished moving away.
	hasFutureReplicas := dir.FutureReplicas+d.futureReplicas > 0
	movedAway := wasMoving && dir.Replicas < d.replicas
	if d.totalBytes > 0 && !enlarged && !hasFutureReplicas && !movedAway {
		d.otherGrowth.observe(w.perWindow(otherBytes - d.otherBytes))
	}
	d.otherBytes = otherBytes
	d.totalBytes = dir.TotalBytes
	d.replicas = dir.Replicas
	d.futureReplicas = dir.FutureReplicas
	d.writeRate = logs.writeRate
	d.fastestTopic = logs.fastestTopic
	d.usableBytes = max(dir.FreeBytes-dir.ReserveBytes, 0)
	if dir.Full { // it takes no writes until it has more space than the reserve
		d.usableBytes = 0
	}
}

// observeAppends updates a log's write rate. It returns the rate to extrapolate, which discounts a burst that has
// ended, and the bytes written in this window.
func (f *spaceForecaster) observeAppends(w window, p *telemetry.Partition) (rate, bytes int64) {
	l := f.ensureLogRate(logKeyOf(p))
	// The counter needs a previous value from this process. It restarts when the partition is reopened.
	if l.lastSeenRound > 0 && p.AppendedBytes >= l.appendedBytes {
		bytes = p.AppendedBytes - l.appendedBytes
		l.observe(w.perWindow(bytes))
	}
	l.appendedBytes = p.AppendedBytes
	l.lastSeenRound = f.round
	return l.sustained(), bytes
}

func (f *spaceForecaster) ensureLogRate(key logKey) *logRate {
	if f.logs == nil {
		f.logs = map[logKey]*logRate{}
	}
	l := f.logs[key]
	if l == nil {
		l = &logRate{}
		f.logs[key] = l
	}
	return l
}

// diskModel returns the model of a log in bytes. It allows one segment beyond each limit, because only whole
// segments expire.
func diskModel(w window, p *telemetry.Partition, rate int64) logModel {
	m := newLogModel(w, p, p.SizeBytes, rate)
	if p.RetentionBytes >= 0 {
		m.maxSize = min(p.RetentionBytes, maxValue) + p.SegmentBytes
	}
	if m.maxAge >= 0 && rate > 0 {
		// The windows that it takes to fill a segment.
		segmentAge := mulDiv(p.SegmentBytes, fixedPointOne, rate)
		if p.Segments > 1 { // segment.ms may roll them sooner
			segmentAge = min(segmentAge, m.oldestAge/int64(p.Segments-1)+1)
		}
		m.maxAge += segmentAge
	}
	return m
}

// growthAfter returns how many more bytes are in use after t windows.
func (d *dirSpace) growthAfter(models []logModel, t int64) int64 {
	bytes := mulDiv(d.otherGrowth.sustained(), t, fixedPointOne)
	for i := range models {
		bytes = min(bytes+models[i].sizeAt(t)-models[i].size, maxValue)
	}
	return bytes
}

// describe returns the directory's forecast. There is none without a measurement, or during the warmup unless
// the trigger is firing.
func (d *dirSpace) describe(diskName string, window time.Duration) []Forecast {
	warmingUp := d.otherGrowth.count < warmupWindows && !d.trigger.firing
	if d.totalBytes == 0 || d.eta == NoScore || warmingUp {
		return nil
	}
	evidence := []Evidence{
		{"usable space", formatBytes(d.usableBytes) + " of " + formatBytes(d.totalBytes)},
		{"log writes", formatBytes(perSecond(d.writeRate, window)) + "/s"},
		{"growth of compacted logs and other files", formatBytes(perSecond(d.otherGrowth.sustained(), window)) + "/s"},
		{"net growth after retention", formatBytes(max(d.growthBytes, 0)) + " in " + formatWindows(d.forecastWindows(), window)},
	}
	if d.fastestTopic != "" {
		evidence = append(evidence, Evidence{"fastest growing topic", d.fastestTopic})
	}
	subject := diskName + " "
	forecast := Forecast{
		Kind: DiskFull, Firing: d.trigger.firing, ETAMillis: etaMillis(d.eta, window), Evidence: evidence,
		Cause:    subject + "will be full in about " + formatWindows(d.eta, window),
		NextStep: "lower retention.ms or retention.bytes, add space, or add a node and run `pawl cluster rebalance`",
	}
	if d.eta == Never {
		forecast.Cause = subject + "will not fill within " + formatWindows(horizonWindows, window) + " at the current rate"
	}
	switch {
	// The disk is full now, or the forecast found no usable space before the disk was reported as full.
	case d.full || (d.eta == 0 && !d.wasFull):
		forecast.Headline = "a disk is full"
		forecast.Cause = subject + "is full"
		forecast.ETAMillis = 0
		evidence[0].Value = "none of " + formatBytes(d.totalBytes)
	case d.eta == 0: // it was full at the forecast, and no longer is
		forecast.ETAMillis = -1
		forecast.Evidence = evidence[1:]
		forecast.markRecovered("a disk was full", subject+"has space again")
	case d.trigger.recovering:
		forecast.markRecovered("a disk was filling up", forecast.Cause)
	}
	return []Forecast{forecast}
}
