package checker

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/linearizability/anomaly"
	"github.com/pawlbroker/pawl/linearizability/history"
)

// NeverOK means that no operation of some kind succeeded, as Maelstrom's stats checker
// reports.
const NeverOK anomaly.Kind = "never-ok"

// The anomalies that neither Maelstrom nor package anomaly checks.
const (
	NotAsked     anomaly.Kind = "not-asked"      // a poll returned a key or offset that was not requested
	CommitLost   anomaly.Kind = "commit-lost"    // a committed offset is below one acknowledged or listed earlier
	CommitMadeUp anomaly.Kind = "commit-made-up" // a committed offset is above any that a client sent
)

// extraAnomalies are those that Check finds and Maelstrom does not.
var extraAnomalies = []anomaly.Kind{NotAsked, CommitLost, CommitMadeUp, anomaly.StaleRead, anomaly.Unwritten}

// Verdict is the result of checking a history.
type Verdict struct {
	Found      map[anomaly.Kind][]string // one line per occurrence
	Counts     map[Kind]map[Outcome]int
	OKFraction float64 // of all operations, including crashes as in Maelstrom
}

// PassesMaelstrom reports whether Maelstrom would accept the history with the given
// --availability.
func (v Verdict) PassesMaelstrom(availability float64) bool {
	for kind := range v.Found {
		if !slices.Contains(extraAnomalies, kind) {
			return false
		}
	}
	return v.OKFraction >= availability
}

// Valid reports whether there is no anomaly of any kind and the availability is met.
func (v Verdict) Valid(availability float64) bool {
	return len(v.Found) == 0 && v.OKFraction >= availability
}

// String lists at most three cases of each anomaly.
func (v Verdict) String() string {
	const maxCases = 3
	var b strings.Builder
	fmt.Fprintf(&b, "ok-fraction %.4f", v.OKFraction)
	for _, k := range []Kind{Send, Poll, Assign, Crash} {
		fmt.Fprintf(&b, ", %s %d/%d/%d", k, v.Counts[k][OK], v.Counts[k][Fail], v.Counts[k][Info])
	}
	b.WriteString(" (ok/fail/info)")
	for _, kind := range slices.Sorted(maps.Keys(v.Found)) {
		cases := v.Found[kind]
		for _, c := range cases[:min(maxCases, len(cases))] {
			fmt.Fprintf(&b, "\n%s: %s", kind, c)
		}
		if len(cases) > maxCases {
			fmt.Fprintf(&b, "\n%s: and %d more", kind, len(cases)-maxCases)
		}
	}
	return b.String()
}

type historyChecker struct {
	history History
	verdict Verdict
}

// Check looks for all anomalies in a history.
func Check(h History) Verdict {
	c := &historyChecker{history: h}
	c.verdict.Found = map[anomaly.Kind][]string{}
	c.countOutcomes()
	c.checkJepsen()
	c.checkRequested()
	c.checkRecency()
	c.checkCommits()
	return c.verdict
}

func (c *historyChecker) report(kind anomaly.Kind, format string, args ...any) {
	c.verdict.Found[kind] = append(c.verdict.Found[kind], fmt.Sprintf(format, args...))
}

// countOutcomes fills Counts and OKFraction, and reports the kinds of operation that never succeeded.
func (c *historyChecker) countOutcomes() {
	c.verdict.Counts = map[Kind]map[Outcome]int{}
	for _, k := range []Kind{Send, Poll, Assign, Crash} {
		c.verdict.Counts[k] = map[Outcome]int{}
	}
	ok := 0
	for _, op := range c.history.Ops {
		c.verdict.Counts[op.Kind][op.Outcome]++
		if op.Outcome == OK {
			ok++
		}
	}
	if len(c.history.Ops) > 0 {
		c.verdict.OKFraction = float64(ok) / float64(len(c.history.Ops))
	}
	for _, k := range []Kind{Send, Poll, Assign} {
		counts := c.verdict.Counts[k]
		if counts[OK] == 0 && counts[Fail]+counts[Info] > 0 {
			c.report(NeverOK, "%s: 0 of %d", k, counts[Fail]+counts[Info])
		}
	}
}

// historyOutcomes maps Jepsen's outcomes to those of package history. Info means an unknown outcome.
var historyOutcomes = map[Outcome]history.Outcome{OK: history.OK, Fail: history.Failed, Info: history.Unknown}

// checkJepsen converts the history for anomaly.Kafka and reports its findings.
func (c *historyChecker) checkJepsen() {
	var ops []anomaly.KafkaOp
	for _, op := range c.history.Ops {
		kafkaOp := anomaly.KafkaOp{Process: op.Process, Outcome: historyOutcomes[op.Outcome]}
		switch op.Kind {
		case Crash:
			continue
		case Assign:
			kafkaOp.Assign = append([]string{}, op.Keys...) // never nil, which would mean no assign
		case Send:
			s := anomaly.KafkaSend{Key: op.Key, Value: history.Value(op.Value), Offset: history.NoOffset}
			if op.Outcome == OK {
				s.Offset = history.Offset(op.Offset)
			}
			kafkaOp.Sends = []anomaly.KafkaSend{s}
		case Poll:
			for _, key := range slices.Sorted(maps.Keys(op.Reads)) {
				poll := anomaly.KafkaPoll{Key: key}
				for _, r := range op.Reads[key] {
					poll.Records = append(poll.Records, history.Record{Offset: history.Offset(r.Offset), Value: history.Value(r.Value)})
				}
				kafkaOp.Polls = append(kafkaOp.Polls, poll)
			}
		}
		ops = append(ops, kafkaOp)
	}
	for _, f := range anomaly.Kafka(ops) {
		c.report(f.Kind, "key %s: %s", f.Partition.Topic, f.Text)
	}
}

// checkRequested checks that polls return only the requested keys and offsets.
func (c *historyChecker) checkRequested() {
	for i, op := range c.history.Ops {
		for _, key := range slices.Sorted(maps.Keys(op.Reads)) {
			// Asked holds the offset from which the poll requested each key.
			from, requested := op.Asked[key]
			if !requested {
				c.report(NotAsked, "op %d: key %s", i, key)
				continue
			}
			for _, r := range op.Reads[key] {
				if r.Offset < from {
					c.report(NotAsked, "op %d key %s: offset %d, asked from %d", i, key, r.Offset, from)
				}
			}
		}
	}
}
