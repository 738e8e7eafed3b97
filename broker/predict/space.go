package predict

import (
	"encoding/binary"
	"fmt"
	"maps"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/telemetry"
)

// spaceForecaster forecasts when the disk reaches its reserve. It projects each log under
// its retention limits. Compacted logs and all other files follow their net growth.
type spaceForecaster struct {
	logs       map[logKey]*logRate
	round      int64
	other      steadyRate
	history    writeHistory
	otherBytes int64
	totalBytes int64
	trigger    Trigger
	full       bool // now, which may be later than the latest forecast

	// The latest forecast.
	eta, usableBytes, writeRate int64
	growthBytes                 int64 // over span
	wasFull                     bool
	fastestTopic                string
}

// logKey abbreviates a topic id, which is random, and a partition index.
type logKey int64

func keyOf(p *telemetry.Partition) logKey {
	return logKey((binary.BigEndian.Uint64(p.TopicID[8:]) ^ uint64(p.Index)<<32) % maxValue)
}

type logRate struct {
	rate
	appendedBytes int64
	round         int64 // in which the log was last seen; 0 if it was restored
}

func (f *spaceForecaster) observe(w window, s *telemetry.Sample, t Threshold) int64 {
	f.eta, f.full, f.wasFull = NoScore, s.Disk.Full, s.Disk.Full
	if s.Disk.TotalBytes > 0 {
		models := f.measure(w, s)
		f.eta = firstWindow(func(t int64) bool { return f.growth(models, t) >= f.usableBytes })
		f.growthBytes = f.growth(models, f.span())
	}
	f.trigger.Observe(f.eta, t)
	return f.eta
}

// span is the number of windows that the latest forecast covers.
func (f *spaceForecaster) span() int64 { return max(min(f.eta, horizon), 1) }

// minTrackedBytes keeps nearly empty logs from costing memory. They count as other files.
const minTrackedBytes = 256

func (f *spaceForecaster) measure(w window, s *telemetry.Sample) (models []logModel) {
	f.round++
	f.writeRate, f.fastestTopic = 0, ""
	// Only changes of otherBytes matter. It ignores the total, which shrinks on pooled
	// storage when other volumes grow.
	otherBytes := -s.Disk.FreeBytes
	var topic string
	var topicGrowth, mostGrowth, written int64
	for i := range s.Partitions {
		p := &s.Partitions[i]
		if p.Compacted || max(p.SizeBytes, p.AppendedBytes) < minTrackedBytes {
			continue
		}
		rate, bytes := f.appended(w, p)
		m := diskModel(w, p, rate)
		if m.history = &f.history; m.maxAge >= 0 {
			written += bytes
		}
		models, f.writeRate, otherBytes = append(models, m), min(f.writeRate+m.rate, maxValue), otherBytes-p.SizeBytes
		if p.Topic != topic {
			topic, topicGrowth = p.Topic, 0
		}
		if topicGrowth += m.sizeAt(slowMemory) - m.size; topicGrowth > mostGrowth {
			f.fastestTopic, mostGrowth = topic, topicGrowth
		}
	}
	f.history.add(written)
	if f.round > warmup { // by now the logs with restored rates are open
		maps.DeleteFunc(f.logs, func(_ logKey, l *logRate) bool { return l.round != f.round })
	}
	if enlarged := s.Disk.TotalBytes-f.totalBytes > f.totalBytes/4; f.round > 1 && !enlarged {
		f.other.observe(w.perWindow(otherBytes - f.otherBytes))
	}
	f.otherBytes, f.totalBytes, f.usableBytes = otherBytes, s.Disk.TotalBytes, max(s.Disk.FreeBytes-s.Disk.ReserveBytes, 0)
	if s.Disk.Full { // it takes no writes until it has more space than the reserve
		f.usableBytes = 0
	}
	return models
}

// appended returns the rate at which a log is written, and the bytes of this window.
func (f *spaceForecaster) appended(w window, p *telemetry.Partition) (rate, bytes int64) {
	l := f.log(keyOf(p))
	if l.round > 0 && p.AppendedBytes >= l.appendedBytes {
		bytes = p.AppendedBytes - l.appendedBytes
		l.observe(w.perWindow(bytes))
	}
	l.appendedBytes, l.round = p.AppendedBytes, f.round
	return l.sustained(), bytes
}

func (f *spaceForecaster) log(key logKey) *logRate {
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

// diskModel allows one segment beyond each limit, because only whole segments expire.
func diskModel(w window, p *telemetry.Partition, rate int64) logModel {
	m := newLogModel(w, p, p.SizeBytes, rate)
	if p.RetentionBytes >= 0 {
		m.maxSize = min(p.RetentionBytes, maxValue) + p.SegmentBytes
	}
	if m.maxAge >= 0 && rate > 0 {
		segmentAge := mulDiv(p.SegmentBytes, unit, rate)
		if p.Segments > 1 { // segment.ms may roll them sooner
			segmentAge = min(segmentAge, m.oldestAge/int64(p.Segments-1)+1)
		}
		m.maxAge += segmentAge
	}
	return m
}

// growth returns how many more bytes are in use after t windows.
func (f *spaceForecaster) growth(models []logModel, t int64) int64 {
	bytes := mulDiv(f.other.sustained(), t, unit)
	for i := range models {
		bytes = min(bytes+models[i].sizeAt(t)-models[i].size, maxValue)
	}
	return bytes
}

func (f *spaceForecaster) describe(node metadata.NodeID, window time.Duration) []Forecast {
	if f.round == 0 || f.eta == NoScore || f.other.count < warmup && !f.trigger.firing {
		return nil
	}
	evidence := []Evidence{
		{"usable space", formatBytes(f.usableBytes) + " of " + formatBytes(f.totalBytes)},
		{"log writes", formatBytes(perSecond(f.writeRate, window)) + "/s"},
		{"growth of compacted logs and other files", formatBytes(perSecond(f.other.sustained(), window)) + "/s"},
		{"net growth after retention", formatBytes(max(f.growthBytes, 0)) + " in " + formatWindows(f.span(), window)},
	}
	if f.fastestTopic != "" {
		evidence = append(evidence, Evidence{"fastest growing topic", f.fastestTopic})
	}
	subject := fmt.Sprintf("the disk of node %d ", node)
	forecast := Forecast{
		Kind: DiskFull, Firing: f.trigger.firing, ETAMillis: etaMillis(f.eta, window), Evidence: evidence,
		Cause:    subject + "will be full in about " + formatWindows(f.eta, window),
		NextStep: "lower retention.ms or retention.bytes, add space, or add a node and run `pawl cluster rebalance`",
	}
	if f.eta == Never {
		forecast.Cause = subject + "will not fill within " + formatWindows(horizon, window) + " at the current rate"
	}
	switch {
	case f.full || f.eta == 0 && !f.wasFull:
		forecast.Headline, forecast.Cause, forecast.ETAMillis = "a disk is full", subject+"is full", 0
		evidence[0].Value = "none of " + formatBytes(f.totalBytes)
	case f.eta == 0:
		forecast.ETAMillis, forecast.Evidence = -1, evidence[1:]
		forecast.recovered("a disk was full", subject+"has space again")
	case f.trigger.recovering:
		forecast.recovered("a disk was filling up", forecast.Cause)
	}
	return []Forecast{forecast}
}
