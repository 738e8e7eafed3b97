package chaoscmd

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/chaos/compare"
)

// comparison is how the output topics differ from the expected records.
type comparison struct {
	counts   map[string]int    // by kind of problem, including those that the options allow
	problems []compare.Problem // the differences that the options forbid
	note     string            // how several outputs were compared
	// ambiguous is set if the outputs could as well be those of a fan-out that loses records.
	ambiguous error
}

// missing returns the number of expected records that are not in the output.
func (c comparison) missing() int { return c.counts[compare.Lost] + c.counts[compare.Unprocessed] }

// compare compares the records of all output topics, or the rows of the sink, with the expected ones.
func (o *options) compare(f *findings, isProcessed func(*kgo.Record) bool) comparison {
	expected, output := f.expected, f.output
	c := comparison{counts: map[string]int{}}
	parts := []compare.Topics{{Input: expected, Aborted: f.aborted, Output: output, OutputNames: o.outputs, Identify: o.identify}}
	if o.sink != "" {
		parts[0].IsSink, parts[0].Identify = true, o.identifyWithRows
	}
	// If the outputs were taken together, the copy of a record in one would hide its loss in another.
	shared := o.countShared(output)
	if o.fanOut || !o.flags.Changed("fan-out") && 4*shared > len(expected) {
		parts = nil
		for i, name := range o.outputs {
			parts = append(parts, compare.Topics{Input: expected, Aborted: f.aborted, Identify: o.identify, OutputNames: []string{name},
				Output:       slices.DeleteFunc(slices.Clone(output), func(r *kgo.Record) bool { return r.Topic != name }),
				OtherOutputs: slices.Delete(slices.Clone(o.outputs), i, i+1)})
		}
		c.note = "Each record was expected in every output. If one is enough, give --fan-out=false.\n"
	} else if len(o.outputs) > 1 {
		c.note = fmt.Sprintf("Each record was expected in one of the outputs; %d are in several. To require it in all, give --fan-out.\n", shared)
		isEmpty := func(name string) bool {
			return !slices.ContainsFunc(output, func(r *kgo.Record) bool { return r.Topic == name })
		}
		if !o.flags.Changed("fan-out") && (shared > 0 || slices.ContainsFunc(o.outputs, isEmpty)) {
			c.ambiguous = errors.New("the outputs could be those of a fan-out that loses records; give --fan-out, or --fan-out=false if one output is enough")
		}
	}
	for _, part := range parts {
		d := part.Compare()
		if len(o.inputs) == 0 {
			d = withoutUnacknowledged(d)
		}
		for _, p := range part.Problems(d, isProcessed) {
			c.counts[p.Kind] += len(p.Records)
			if (p.Kind != compare.Duplicated || o.expect == exactlyOnce) && (p.Kind != compare.Reordered || o.ordered) {
				c.problems = append(c.problems, p)
			}
		}
	}
	return c
}

// countShared returns the number of records that are in more than one topic.
func (o *options) countShared(output []*kgo.Record) int {
	topics, shared := map[compare.Record]string{}, map[compare.Record]bool{}
	for _, r := range output {
		id := o.identify(r)
		if topic, ok := topics[id]; ok && topic != r.Topic {
			shared[id] = true
		}
		topics[id] = r.Topic
	}
	return len(shared)
}

// withoutUnacknowledged removes what a producer has written but not reported, since it may crash between the two.
// Further copies of such a record are duplicates.
func withoutUnacknowledged(d compare.Difference) compare.Difference {
	seen := map[compare.Record]bool{}
	for _, r := range d.Unexpected {
		if seen[r] {
			d.Duplicated = append(d.Duplicated, r)
		}
		seen[r] = true
	}
	d.Unexpected = nil
	return d
}
