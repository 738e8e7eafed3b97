package chaoscmd

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/chaos/compare"
	"github.com/pawlbroker/pawl/workloads/chaos/faults"
	"github.com/pawlbroker/pawl/workloads/chaos/recovery"
	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

// fatalFetches returns the processes that fetched the first missing record of a partition and failed after some
// time, each with the end of what it had fetched there. A worker that exits with 0 may only be recycling itself.
func (r *run) fatalFetches(p recovery.Partition, after time.Duration) map[*relay.Client]int64 {
	exited := map[string]bool{}
	for _, e := range r.exitsSoFar() {
		if e.hasFailed && e.AtMillis > after.Milliseconds() {
			exited[e.Process] = true
		}
	}
	if len(exited) == 0 {
		return nil
	}
	ends := map[*relay.Client]int64{}
	for _, fetch := range r.injector.Relay.Select(func(f *relay.Request) bool { return f.Kind == relay.Fetch && exited[f.Client.Name] }) {
		for _, g := range fetch.Ranges {
			hasMissing := g.Start <= p.Missing && p.Missing < g.End
			if g.Partition == p.Partition && (hasMissing || ends[fetch.Client] > 0) {
				ends[fetch.Client] = max(ends[fetch.Client], g.End)
			}
		}
	}
	return ends
}

// crashLoop is a partition in which restarts do not come past some record.
type crashLoop struct {
	exits    int
	suspects []*kgo.Record // the unprocessed records that all of those processes had fetched; never empty
}

// findCrashLoops returns the loops of a program that has not caught up, beginning with the one that had most exits.
func (r *run) findCrashLoops(input []*kgo.Record) (loops []crashLoop) {
	r.work.update()
	for _, p := range r.work.inputPartitions() {
		state, _ := r.work.state(p)
		ends := r.fatalFetches(state, 0)
		if len(ends) < recovery.MinLoopExits {
			continue
		}
		fetched := relay.Request{Ranges: []relay.Range{{Partition: p, Start: state.Missing, End: slices.Min(slices.Collect(maps.Values(ends)))}}}
		if suspects := slices.DeleteFunc(slices.Clone(input), func(record *kgo.Record) bool { return !fetched.Covers(record) }); len(suspects) > 0 {
			loops = append(loops, crashLoop{len(ends), suspects})
		}
	}
	slices.SortStableFunc(loops, func(a, b crashLoop) int { return cmp.Compare(b.exits, a.exits) })
	// Every process that the record has stopped has fetched its partition. The others stand still only as a result.
	return slices.DeleteFunc(slices.Clone(loops), func(l crashLoop) bool { return 5*l.exits < 4*loops[0].exits })
}

// explainCrashLoops returns "" without any. The requests cannot show at which record of a batch a process exits.
func (r *run) explainCrashLoops(loops []crashLoop) (text string) {
	const maxLoops, maxRecords = 3, 3
	if len(loops) == 0 {
		return ""
	}
	for _, loop := range loops[:min(len(loops), maxLoops)] {
		first, last := loop.suspects[0], loop.suspects[len(loop.suspects)-1]
		text += fmt.Sprintf("%d processes fetched %s-%d and exited, and none came past its first record:\n", loop.exits, compare.Address(first), last.Offset)
		for _, record := range loop.suspects[:min(len(loop.suspects), maxRecords)] {
			text += fmt.Sprintf("  @%d %s\n", record.Offset, faults.Describe(r.decoder.byKeyAndValue(record)))
		}
	}
	if more := len(loops) - maxLoops; more > 0 {
		text += fmt.Sprintf("Other partitions that stand still in this way: %d\n", more)
	}
	return "The program is in a crash loop.\n" + text +
		"Look for a record that it cannot process. If it only waits for something else by exiting, raise --recovery.\n"
}
