package quorumcontroller

// The active controller logs the course of a failover: each fencing with its cause, and one line for each batch of
// elections or of ISR changes. It logs a change only once that is committed.

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// maxLoggedPartitions is how many partitions of a batch its line names.
const maxLoggedPartitions = 5

// failoverLog is the state of that log.
type failoverLog struct {
	committed metadata.Image                     // before the next delta
	brokers   map[metadata.NodeID]*brokerContact // nil unless this node is the active controller
}

// brokerContact is what the controller has learned about a broker in its term.
type brokerContact struct {
	heardAt clock.Instant // the last heartbeat, or the start of the term
	sign    string        // why it may be fenced, other than silence, since then
	cause   string        // of the fencing that was proposed last
}

// startTerm forgets what an earlier term has learned. exited has the nodes whose connections have closed.
func (l *failoverLog) startTerm(image metadata.Image, exited map[metadata.NodeID]clock.Instant, now clock.Instant) {
	l.committed = image
	l.brokers = map[metadata.NodeID]*brokerContact{}
	for b := range image.Brokers() {
		l.brokers[b.Node] = &brokerContact{heardAt: now}
		if at, ok := exited[b.Node]; ok && now.Sub(at) < time.Minute {
			l.connectionsClosed(b.Node)
		}
	}
}

func (l *failoverLog) endTerm() { *l = failoverLog{} }

func (l *failoverLog) connectionsClosed(node metadata.NodeID) {
	if c := l.brokers[node]; c != nil && c.sign == "" {
		c.sign = "its connections have closed, so its process has probably ended"
	}
}

func (l *failoverLog) observeRequest(req kmsg.Request, sessions *controller.Sessions, now clock.Instant) {
	switch req := req.(type) {
	case *kmsg.BrokerRegistrationRequest:
		if c := l.brokers[metadata.NodeID(req.BrokerID)]; c != nil {
			c.sign = "its process has restarted"
		}
	case *kmsg.BrokerHeartbeatRequest:
		c := l.brokers[metadata.NodeID(req.BrokerID)]
		if c == nil {
			return
		}
		c.heardAt, c.sign = now, ""
		if req.WantShutdown {
			c.sign = "it is shutting down"
		} else if req.WantFence {
			c.sign = "it has asked to be fenced"
		} else if sessions.StandsStill(metadata.NodeID(req.BrokerID), now) {
			c.sign = "it sends heartbeats, but applies no metadata"
		}
	}
}

// proposed notes the causes of fencings, which later heartbeats must not change.
func (l *failoverLog) proposed(batches [][]metadata.Record, now clock.Instant) {
	for _, batch := range batches {
		for _, r := range batch {
			change, ok := r.(*metadata.BrokerChange)
			if !ok || !change.Fenced || l.brokers[change.Node] == nil {
				continue
			}
			c := l.brokers[change.Node]
			if c.cause = c.sign; c.cause == "" {
				c.cause = fmt.Sprintf("no heartbeat for %v", now.Sub(c.heardAt).Round(time.Millisecond))
			}
		}
	}
}

// apply follows a committed change, and logs it if this node is the active controller.
func (l *failoverLog) apply(d metadata.Delta, now clock.Instant, out *Output) {
	if l.brokers == nil {
		return
	}
	before := l.committed
	l.committed = d.Image
	for _, node := range d.Brokers {
		old, existed := before.Broker(node)
		b, exists := d.Image.Broker(node)
		attrs := []slog.Attr{slog.Int("node", int(node))}
		if l.brokers[node] == nil {
			l.brokers[node] = &brokerContact{heardAt: now}
		}
		switch c := l.brokers[node]; {
		case !exists:
			delete(l.brokers, node)
		case !existed || b.Fenced == old.Fenced:
		case !b.Fenced:
			c.cause = ""
			out.LogEntries = append(out.LogEntries, LogEntry{Level: slog.LevelInfo, Text: "broker unfenced", Attrs: attrs})
		default:
			level, cause := slog.LevelWarn, c.cause
			if old.InShutdown {
				level = slog.LevelInfo
			}
			if cause == "" {
				cause = "a new process has registered, or an earlier controller has decided it"
			}
			out.LogEntries = append(out.LogEntries, LogEntry{Level: level, Text: "broker fenced", Attrs: append(attrs, slog.String("cause", cause))})
		}
	}
	logPartitionChanges(before, d, out)
}

// changeSummary counts the changes of one kind, and describes the first few.
type changeSummary struct {
	count int
	first []string
}

func (s *changeSummary) add(image metadata.Image, p *metadata.Partition, from, to any) {
	if s.count++; s.count <= maxLoggedPartitions {
		t, _ := image.TopicByID(p.Topic) // the delta's image has the partition
		s.first = append(s.first, fmt.Sprintf("%s-%d: %v -> %v", t.Name, p.Index, from, to))
	}
}

func (s *changeSummary) log(level slog.Level, text string, out *Output, attrs ...slog.Attr) {
	if s.count > 0 {
		attrs = append([]slog.Attr{slog.Int("partitions", s.count)}, attrs...)
		out.LogEntries = append(out.LogEntries, LogEntry{Level: level, Text: text, Attrs: append(attrs, slog.String("first", strings.Join(s.first, ", ")))})
	}
}

func logPartitionChanges(before metadata.Image, d metadata.Delta, out *Output) {
	var leaders, isrs changeSummary
	var leaderless, unclean, shrunk int
	for _, p := range d.Partitions {
		old, existed := before.Partition(p.Topic, p.Index)
		if !existed {
			continue
		}
		if p.Leader != old.Leader {
			leaders.add(d.Image, p, old.Leader, p.Leader)
			if p.Leader == metadata.NoNode {
				leaderless++
			} else if p.Recovering && !slices.Contains(old.ISR, p.Leader) {
				unclean++
			}
		}
		if !slices.Equal(p.ISR, old.ISR) {
			isrs.add(d.Image, p, old.ISR, p.ISR)
			if len(p.ISR) < len(old.ISR) {
				shrunk++
			}
		}
	}
	level := slog.LevelInfo
	if unclean > 0 {
		level = slog.LevelWarn
	}
	leaders.log(level, "leaders changed", out, slog.Int("leaderless", leaderless), slog.Int("unclean", unclean))
	isrs.log(slog.LevelInfo, "ISRs changed", out, slog.Int("shrunk", shrunk))
}
