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

// Maelstrom reports whether Maelstrom would accept the history with the given
// --availability.
func (v Verdict) Maelstrom(availability float64) bool {
	for a := range v.Found {
		if !slices.Contains(extraAnomalies, a) {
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
	var b strings.Builder
	fmt.Fprintf(&b, "ok-fraction %.4f", v.OKFraction)
	for _, k := range []Kind{Send, Poll, Assign, Crash} {
		fmt.Fprintf(&b, ", %s %d/%d/%d", k, v.Counts[k][OK], v.Counts[k][Fail], v.Counts[k][Info])
	}
	b.WriteString(" (ok/fail/info)")
	for _, a := range slices.Sorted(maps.Keys(v.Found)) {
		cases := v.Found[a]
		for _, c := range cases[:min(3, len(cases))] {
			fmt.Fprintf(&b, "\n%s: %s", a, c)
		}
		if len(cases) > 3 {
			fmt.Fprintf(&b, "\n%s: and %d more", a, len(cases)-3)
		}
	}
	return b.String()
}

type check struct {
	h History
	v Verdict
}

// Check looks for all anomalies in a history.
func Check(h History) Verdict {
	c := &check{h: h}
	c.v.Found = map[anomaly.Kind][]string{}
	c.count()
	c.checkJepsen()
	c.checkRequested()
	c.checkRecency()
	c.checkCommits()
	return c.v
}

func (c *check) report(a anomaly.Kind, format string, args ...any) {
	c.v.Found[a] = append(c.v.Found[a], fmt.Sprintf(format, args...))
}

// count fills Counts and OKFraction, and reports the kinds of operation that never succeeded.
func (c *check) count() {
	c.v.Counts = map[Kind]map[Outcome]int{}
	for _, k := range []Kind{Send, Poll, Assign, Crash} {
		c.v.Counts[k] = map[Outcome]int{}
	}
	ok := 0
	for _, op := range c.h.Ops {
		c.v.Counts[op.Kind][op.Outcome]++
		if op.Outcome == OK {
			ok++
		}
	}
	if len(c.h.Ops) > 0 {
		c.v.OKFraction = float64(ok) / float64(len(c.h.Ops))
	}
	for _, k := range []Kind{Send, Poll, Assign} {
		counts := c.v.Counts[k]
		if counts[OK] == 0 && counts[Fail]+counts[Info] > 0 {
			c.report(NeverOK, "%s: 0 of %d", k, counts[Fail]+counts[Info])
		}
	}
}

var outcomes = map[Outcome]history.Outcome{OK: history.OK, Fail: history.Failed, Info: history.Unknown}

// checkJepsen converts the history for anomaly.Kafka and reports its findings.
func (c *check) checkJepsen() {
	var ops []anomaly.KafkaOp
	for _, op := range c.h.Ops {
		k := anomaly.KafkaOp{Process: op.Process, Outcome: outcomes[op.Outcome]}
		switch op.Kind {
		case Crash:
			continue
		case Assign:
			k.Assign = append([]string{}, op.Keys...) // never nil, which would mean no assign
		case Send:
			s := anomaly.KafkaSend{Key: op.Key, Value: history.Value(op.Value), Offset: history.NoOffset}
			if op.Outcome == OK {
				s.Offset = history.Offset(op.Offset)
			}
			k.Sends = []anomaly.KafkaSend{s}
		case Poll:
			for _, key := range slices.Sorted(maps.Keys(op.Reads)) {
				poll := anomaly.KafkaPoll{Key: key}
				for _, r := range op.Reads[key] {
					poll.Records = append(poll.Records, history.Record{Offset: history.Offset(r.Offset), Value: history.Value(r.Value)})
				}
				k.Polls = append(k.Polls, poll)
			}
		}
		ops = append(ops, k)
	}
	for _, f := range anomaly.Kafka(ops) {
		c.report(f.Kind, "key %s: %s", f.Partition.Topic, f.Text)
	}
}

// checkRequested checks that polls return only the requested keys and offsets.
func (c *check) checkRequested() {
	for i, op := range c.h.Ops {
		for _, key := range slices.Sorted(maps.Keys(op.Reads)) {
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
