package link

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// Unknown takes the place of an offset or a lag that is not known.
const Unknown = -1

// AwaitsComparisonText explains PartitionStatus.AwaitsComparison.
const AwaitsComparisonText = "may have deleted keys, since the source compacted it during an interruption: the link compares both sides to find out"

// Status describes a link.
type Status struct {
	Name          string             `json:"name"`
	State         metadata.LinkState `json:"state"`
	SourceCluster string             `json:"source_cluster"`
	Spec          Spec               `json:"spec"`
	// SpecVersion changes with Spec.
	SpecVersion uint32 `json:"spec_version,omitempty"`
	// Error is why the source's metadata was not copied in the last round.
	Error string `json:"error,omitempty"`
	// CopiedBytes starts at 0 when a broker starts, and when the link is resumed or updated.
	CopiedBytes int64         `json:"copied_bytes"`
	Notes       []Note        `json:"notes,omitempty"`
	Topics      []TopicStatus `json:"topics"`
}

// TopicStatus describes a mirror. A writable one has no Partitions.
type TopicStatus struct {
	Name       string               `json:"name"`
	ID         metadata.TopicID     `json:"-"` // set only by Engine.Status
	State      metadata.MirrorState `json:"state"`
	Reason     string               `json:"reason,omitempty"` // why it has failed
	Partitions []PartitionStatus    `json:"partitions,omitempty"`
}

// PartitionStatus describes a partition of a mirror. The offsets are the last that its leader has seen, or Unknown.
type PartitionStatus struct {
	Partition    int32 `json:"partition"`
	Leader       int32 `json:"leader"`
	End          int64 `json:"end"`           // the mirror's high watermark
	SourceStable int64 `json:"source_stable"` // below SourceEnd while a transaction is open
	SourceEnd    int64 `json:"source_end"`
	// Lag is the number of offsets that remain to be copied. It is Unknown unless the copy is running.
	Lag int64 `json:"lag"`
	// BehindMillis is the time since the source had no more than the mirror has now. It is at most the time since the
	// leader began to copy, and 0 if it has not.
	BehindMillis int64 `json:"behind_ms"`
	// LostOffsets counts those that the source deleted before they were copied. They are below LostBelow.
	LostOffsets int64 `json:"lost_offsets,omitempty"`
	LostBelow   int64 `json:"lost_below,omitempty"`
	// MissedTombstones says that the mirror may have keys that the source has deleted.
	MissedTombstones bool `json:"missed_tombstones,omitempty"`
	// AwaitsComparison says that the link has yet to find out whether it has. Lag is then Unknown instead of 0.
	AwaitsComparison bool   `json:"awaits_comparison,omitempty"`
	Error            string `json:"error,omitempty"`
	// Stall names the open transaction for which the copy has been waiting.
	Stall string `json:"stall,omitempty"`
}

// Lag returns the sum over the partitions, or Unknown if any is.
func (t TopicStatus) Lag() (lag int64) {
	for _, p := range t.Partitions {
		lag = addLag(lag, p.Lag)
	}
	return lag
}

// Lag returns the sum over the topics. It is Unknown if any is, before the link has a topic, while it is paused, if the
// source is still in use after a promotion, and once a failover has left no mirror.
func (s Status) Lag() (lag int64) {
	if len(s.Topics) == 0 || s.State == metadata.LinkPaused || slices.ContainsFunc(s.Notes, func(n Note) bool { return n.Late }) {
		return Unknown
	}
	failedOver, hasMirror := false, false
	for _, t := range s.Topics {
		lag = addLag(lag, t.Lag())
		failedOver, hasMirror = failedOver || t.State == metadata.MirrorFailedOver, hasMirror || len(t.Partitions) > 0
	}
	if failedOver && !hasMirror {
		return Unknown
	}
	return lag
}

func addLag(a, b int64) int64 {
	if a == Unknown || b == Unknown {
		return Unknown
	}
	return a + b
}

// Status describes all links and mirrors, with only the partitions that this broker leads.
func (e *Engine) Status() (links []Status) {
	image := e.env.Image()
	for l := range image.Links() {
		links = append(links, e.statusOf(image, l, func(p *metadata.Partition) bool { return p.Leader == e.env.Node }))
	}
	return links
}

// nodeReport is the result of OpStatus. It has every partition, but offsets only for those that the broker leads.
type nodeReport struct {
	Image metadata.Offset
	Links []Status
}

func (e *Engine) report(name string) (nodeReport, error) {
	image := e.env.Image()
	report := nodeReport{Image: image.Offset()}
	for l := range image.Links() {
		if name == "" || l.Name == name {
			report.Links = append(report.Links, e.statusOf(image, l, func(*metadata.Partition) bool { return true }))
		}
	}
	return report, nil
}

func (e *Engine) statusOf(image metadata.Image, l *metadata.Link, include func(*metadata.Partition) bool) Status {
	s := Status{Name: l.Name, State: l.State, SourceCluster: l.SourceCluster, SpecVersion: linkwire.SpecVersion(l.Spec), Topics: []TopicStatus{}}
	s.Spec, _ = ParseSpec(l.Spec) // the runner reports the error
	var led map[partitionKey]*ledPartition
	if r := e.runnerOf(l); r != nil {
		e.env.locked(func() {
			s.Error, s.CopiedBytes, s.Notes, led = errorText(cmp.Or(r.err, r.syncErr)), r.copiedBytes, r.notes, indexLed(r.led)
		})
	} else if l.State == metadata.LinkPaused { // Run has yet to notice
		s.Notes = e.lastNotes(l.ID)
	}
	for t := range image.Mirrors(l.ID) {
		topic := TopicStatus{Name: t.Name, ID: t.ID, State: t.Mirror.State, Reason: t.Mirror.Reason}
		for p := range image.Partitions(t.ID) {
			if !t.Mirror.ReadOnly() || !include(p) {
				continue
			}
			status := storedStatus(image, newPair(t, p))
			if live := led[keyOf(p)]; live != nil && t.Mirror.Follows(l.ID) {
				e.addProgress(&status, live)
			}
			topic.Partitions = append(topic.Partitions, status)
		}
		s.Topics = append(s.Topics, topic)
	}
	return s
}

func storedStatus(image metadata.Image, p *pair) PartitionStatus {
	if hasFindings(image.MirrorCheckpoint(p.topic.ID, p.mirror.Partition).Data) {
		p.loadCheckpoint(image)
	}
	s := PartitionStatus{
		Partition: p.mirror.Partition, Leader: p.mirror.Leader, End: Unknown, SourceStable: Unknown, SourceEnd: Unknown, Lag: Unknown,
		LostOffsets: p.checkpoint.Lost, MissedTombstones: p.checkpoint.MissedTombstones, Error: p.checkpoint.Failure,
		AwaitsComparison: p.checkpoint.awaitsSearch(),
	}
	if s.LostOffsets > 0 {
		s.LostBelow = int64(p.checkpoint.SkipTo)
	}
	return s
}

func (e *Engine) addProgress(s *PartitionStatus, l *ledPartition) {
	e.env.Lock()
	defer e.env.Unlock()
	now := e.env.Now()
	s.Error, s.BehindMillis = cmp.Or(s.Error, errorText(l.err)), now.Sub(l.caughtUpAt).Milliseconds()
	if l.observedAt == 0 {
		return
	}
	s.End, s.SourceStable, s.SourceEnd = int64(l.last.end), int64(l.last.sourceStable), int64(l.last.sourceEnd)
	switch isRecent := now.Sub(l.observedAt) < 6*e.env.Tuning.FetchWait; {
	case s.Error != "":
	case s.SourceEnd > s.End:
		s.Lag, s.Stall = s.SourceEnd-max(s.End, min(int64(l.last.checkpoint.SkipTo), s.SourceEnd-1)), l.stall()
	case s.SourceEnd == s.End && isRecent && !s.AwaitsComparison:
		s.Lag, s.BehindMillis = 0, 0
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return fmt.Sprintf("%.500s", err)
}
