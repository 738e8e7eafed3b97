package compare

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Topics is the records of an application's input and output topics.
type Topics struct {
	Input, Output []*kgo.Record
	// Identify returns the parts of a record that the application preserves.
	Identify func(*kgo.Record) Record
}

// ByKeyAndValue identifies the records of an application that copies them.
func ByKeyAndValue(r *kgo.Record) Record { return Record{string(r.Key), string(r.Value)} }

// Address returns TOPIC/PARTITION@OFFSET.
func Address(r *kgo.Record) string { return fmt.Sprintf("%s/%d@%d", r.Topic, r.Partition, r.Offset) }

// Compare compares the output with the input.
func (t Topics) Compare() Difference { return Records(t.identifyAll(t.Input), t.identifyAll(t.Output)) }

func (t Topics) identifyAll(records []*kgo.Record) (ids []Record) {
	for _, r := range records {
		ids = append(ids, t.Identify(r))
	}
	return ids
}

// Problem is one kind of difference.
type Problem struct {
	Kind    string // lost, duplicated, reordered or unexpected
	Records []Record
	// Input and Output are the occurrences of the first record in the topics.
	Input, Output []*kgo.Record
}

// Problems returns the kinds of difference that d has.
func (t Topics) Problems(d Difference) (problems []Problem) {
	add := func(kind string, records []Record) {
		if len(records) > 0 {
			problems = append(problems, Problem{kind, records, t.find(t.Input, records[0]), t.find(t.Output, records[0])})
		}
	}
	add("lost", d.Lost)
	add("duplicated", d.Duplicated)
	add("reordered", d.Reordered)
	add("unexpected", d.Unexpected)
	return problems
}

func (t Topics) find(records []*kgo.Record, id Record) []*kgo.Record {
	return slices.DeleteFunc(slices.Clone(records), func(r *kgo.Record) bool { return t.Identify(r) != id })
}
