package compare

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Topics is the records of an application's input and output topics.
type Topics struct {
	Input, Output []*kgo.Record
	Aborted       []*kgo.Record // the records of aborted transactions in the input topics
	OutputNames   []string      // the topics of Output
	OtherOutputs  []string      // the topics with copies of their own, which are compared separately
	IsSink        bool          // Output is the rows of a store outside Kafka
	// Identify returns the parts of a record that the application preserves.
	Identify func(*kgo.Record) Record
}

// ByKeyAndValue identifies the records of an application that copies them.
func ByKeyAndValue(r *kgo.Record) Record { return Record{string(r.Key), string(r.Value)} }

// Address returns TOPIC/PARTITION@OFFSET.
func Address(r *kgo.Record) string { return fmt.Sprintf("%s/%d@%d", r.Topic, r.Partition, r.Offset) }

// Compare compares the output with the input. Order counts only within an output topic, and a record that is in
// several has none.
func (t Topics) Compare() Difference {
	input, output := t.identifyAll(t.Input), t.identifyAll(t.Output)
	d := Records(input, output)
	topicOf := map[Record]string{}
	for i, id := range output {
		if topic, seen := topicOf[id]; !seen || topic == t.Output[i].Topic {
			topicOf[id] = t.Output[i].Topic
		} else {
			topicOf[id] = ""
		}
	}
	if len(t.OutputNames) > 1 {
		d.Reordered = nil
		for _, name := range t.OutputNames {
			isElsewhere := func(id Record) bool { return topicOf[id] != name }
			d.Reordered = append(d.Reordered, Records(input, slices.DeleteFunc(slices.Clone(output), isElsewhere)).Reordered...)
		}
	}
	return d
}

func (t Topics) identifyAll(records []*kgo.Record) (ids []Record) {
	for _, r := range records {
		ids = append(ids, t.Identify(r))
	}
	return ids
}

// The kinds of problem. An unprocessed record is missing from the output, but the application would still receive it.
const Lost, Unprocessed, Duplicated, Reordered, Unexpected = "lost", "unprocessed", "duplicated", "reordered", "unexpected"

// Problem is one kind of difference.
type Problem struct {
	Kind    string
	Records []Record
	// Input and Output are the occurrences of the first record in the topics.
	Input, Output []*kgo.Record
	Topics        Topics
}

// Label returns the kind, with the topic if there are other outputs.
func (p Problem) Label() string {
	if len(p.Topics.OtherOutputs) == 0 {
		return p.Kind
	}
	return p.Kind + " in " + p.Topics.OutputNames[0]
}

// Problems returns the kinds of difference that d has. isProcessed tells lost input records from unprocessed ones.
func (t Topics) Problems(d Difference, isProcessed func(*kgo.Record) bool) (problems []Problem) {
	add := func(kind string, records []Record) {
		if len(records) > 0 {
			problems = append(problems, t.problem(kind, records))
		}
	}
	pending := map[Record]bool{}
	for _, r := range t.Input {
		if !isProcessed(r) {
			pending[t.Identify(r)] = true
		}
	}
	add(Lost, slices.DeleteFunc(slices.Clone(d.Lost), func(r Record) bool { return pending[r] }))
	add(Unprocessed, slices.DeleteFunc(slices.Clone(d.Lost), func(r Record) bool { return !pending[r] }))
	add(Duplicated, d.Duplicated)
	add(Reordered, d.Reordered)
	add(Unexpected, d.Unexpected)
	return problems
}

func (t Topics) problem(kind string, records []Record) Problem {
	return Problem{kind, records, t.find(slices.Concat(t.Input, t.Aborted), records[0]), t.find(t.Output, records[0]), t}
}

// SortedBy returns p with its records in the order of their times in the input, and those records of the input. The
// records that are not in the input come last.
func (p Problem) SortedBy(timeOf func(*kgo.Record) time.Duration) (sorted Problem, input []*kgo.Record) {
	origins, times := map[Record]*kgo.Record{}, map[Record]time.Duration{}
	for _, id := range p.Records {
		times[id] = math.MaxInt64
	}
	for _, r := range slices.Concat(p.Topics.Input, p.Topics.Aborted) {
		if id := p.Topics.Identify(r); times[id] == math.MaxInt64 {
			origins[id], times[id] = r, timeOf(r)
		}
	}
	records := slices.SortedStableFunc(slices.Values(p.Records), func(a, b Record) int { return cmp.Compare(times[a], times[b]) })
	for _, id := range records {
		if origin := origins[id]; origin != nil {
			input, origins[id] = append(input, origin), nil
		}
	}
	return p.Topics.problem(p.Kind, records), input
}

// Overtaker returns the output of a later record that precedes the first of a problem of order, or nil.
func (p Problem) Overtaker() *kgo.Record {
	if p.Kind != Reordered || len(p.Input) == 0 {
		return nil
	}
	isLater := map[Record]bool{}
	for _, id := range p.Topics.identifyAll(p.Topics.Input[slices.Index(p.Topics.Input, p.Input[0])+1:]) {
		isLater[id] = id.Key == p.Records[0].Key
	}
	if i := slices.IndexFunc(p.Topics.Output, func(r *kgo.Record) bool { return isLater[p.Topics.Identify(r)] }); i >= 0 {
		return p.Topics.Output[i]
	}
	return nil
}

func (t Topics) find(records []*kgo.Record, id Record) []*kgo.Record {
	return slices.DeleteFunc(slices.Clone(records), func(r *kgo.Record) bool { return t.Identify(r) != id })
}
