package chaoscmd

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/chaos/compare"
	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
	"github.com/pawlbroker/pawl/workloads/chaos/recovery"
	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

// workTracker follows, during the faults, which input the program has processed. It implements faults.Work.
//
// It finds the input records in the program's acknowledged Produce requests. Where it cannot, it knows only the commits:
// without output topics, with a filter or equal records, and for transactions, whose output may yet be aborted.
// Only noteInput and isPaused may be used beside the goroutine of the injector.
type workTracker struct {
	*options
	relay    *relay.Relay
	isPaused atomic.Bool // the feeder holds the input back

	mu      sync.Mutex
	arrived []*kgo.Record // acknowledged input that update has yet to take

	matchesOutput bool
	end           map[relay.Partition]int64        // of the acknowledged input
	positions     map[compare.Record]inputPosition // of all input records
	unwritten     map[relay.Partition][]inputID    // the input from the first record that was neither written nor committed
	outputEnd     map[relay.Partition]int64        // the end of the input that was written
	sentEnd       map[relay.Partition]int64        // the end of the input that was written in transactions
	watched       map[relay.Partition]int64        // the first offset since WatchCommits
	skipped       []compare.Record                 // committed, and not known to be written

	updated  time.Duration                    // the end of the last request that update has taken
	writers  map[compare.Record]*relay.Client // the last process that wrote each record
	produced map[*relay.Client]time.Duration  // when a process last wrote anything but its own earlier output
}

type inputPosition struct {
	relay.Partition
	offset int64
}

type inputID struct {
	id     compare.Record
	offset int64
}

func newWorkTracker(o *options, r *relay.Relay) *workTracker {
	return &workTracker{options: o, relay: r, matchesOutput: len(o.inputs) > 0 && len(o.outputs) > 0 && o.filter == "",
		end: map[relay.Partition]int64{}, positions: map[compare.Record]inputPosition{}, unwritten: map[relay.Partition][]inputID{},
		outputEnd: map[relay.Partition]int64{}, sentEnd: map[relay.Partition]int64{}, watched: map[relay.Partition]int64{},
		writers: map[compare.Record]*relay.Client{}, produced: map[*relay.Client]time.Duration{}}
}

// noteInput adds an acknowledged input record. Those of a partition come in order.
func (t *workTracker) noteInput(record *kgo.Record) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.arrived = append(t.arrived, record)
}

// update takes the input and the output since its last call.
func (t *workTracker) update() {
	t.mu.Lock()
	arrived := t.arrived
	t.arrived = nil
	t.mu.Unlock()
	for _, record := range arrived {
		t.addInput(record)
	}
	since := t.updated
	for _, request := range t.relay.Select(func(r *relay.Request) bool { return r.End > since && r.IsAcknowledgedProduce() }) {
		t.updated = max(t.updated, request.End)
		t.addOutput(&request)
	}
}

func (t *workTracker) addInput(record *kgo.Record) {
	p := partitionOf(record)
	t.end[p] = record.Offset + 1
	if _, ok := t.watched[p]; !ok {
		t.watched[p] = record.Offset
	}
	if !t.matchesOutput {
		return
	}
	id := t.identify(record)
	if _, isRepeated := t.positions[id]; isRepeated {
		t.matchesOutput = false
		return
	}
	t.positions[id], t.unwritten[p] = inputPosition{p, record.Offset}, append(t.unwritten[p], inputID{id, record.Offset})
	t.noteWritten(id) // the output may have been acknowledged before the input
}

func (t *workTracker) addOutput(request *relay.Request) {
	ids, allAreOutput := t.outputOf(request)
	isNew := !allAreOutput
	if request.Producer.Transactional {
		for _, id := range ids {
			if at, isInput := t.positions[id]; isInput {
				t.sentEnd[at.Partition] = max(t.sentEnd[at.Partition], at.offset+1)
			}
		}
		ids, isNew = nil, true
	}
	for _, id := range ids {
		_, isInput := t.positions[id]
		isNew = isNew || !isInput || t.writers[id] != request.Client
		t.writers[id] = request.Client
		t.noteWritten(id)
	}
	if isNew {
		t.produced[request.Client] = max(t.produced[request.Client], request.Time)
	}
}

func (t *workTracker) noteWritten(id compare.Record) {
	if at, isInput := t.positions[id]; isInput && t.writers[id] != nil {
		t.outputEnd[at.Partition] = max(t.outputEnd[at.Partition], at.offset+1)
	}
}

// outputOf identifies the output records of a request, and reports whether it is known to have no others.
func (t *workTracker) outputOf(request *relay.Request) (ids []compare.Record, isAll bool) {
	if !t.matchesOutput {
		return nil, false
	}
	records := request.Records(localcluster.Decompressor())
	for _, record := range records {
		hasFailed := request.ErrorCode != 0 && record.Offset < 0
		if slices.Contains(t.outputs, record.Topic) && !hasFailed {
			ids = append(ids, t.identify(record))
		}
	}
	return ids, len(ids) > 0 && len(ids) == len(records)
}

func (t *workTracker) inputPartitions() (partitions []relay.Partition) {
	for _, topic := range t.inputs {
		for index := range int32(t.partitions) {
			partitions = append(partitions, relay.Partition{Topic: topic, Index: index})
		}
	}
	return partitions
}

// position leaves out the aborted records at the end of a partition, which the program need not commit.
func (t *workTracker) position(p relay.Partition) relay.Position {
	at := t.relay.Position(p)
	if t.abortsInput {
		at.Fetched = min(at.Fetched, t.end[p])
	}
	return at
}

// state returns the state of an input partition without its Reader, and the process that holds it or nil.
func (t *workTracker) state(p relay.Partition) (recovery.Partition, *relay.Client) {
	at := t.position(p)
	done := max(at.Committed, t.outputEnd[p])
	state := recovery.Partition{Partition: p, End: max(t.end[p], at.Fetched), Fetched: at.Fetched, Committed: at.Committed, Done: done, Missing: done, Sent: t.sentEnd[p]}
	unwritten := t.unwritten[p]
	for len(unwritten) > 0 && (unwritten[0].offset < at.Committed || t.writers[unwritten[0].id] != nil) {
		if t.writers[unwritten[0].id] == nil && len(t.sentEnd) == 0 {
			t.skipped = append(t.skipped, unwritten[0].id)
		}
		unwritten = unwritten[1:]
	}
	t.unwritten[p] = unwritten
	if t.matchesOutput && len(unwritten) > 0 {
		state.Missing = min(done, unwritten[0].offset)
	}
	return state, at.Reader
}

// IsRepeat implements faults.Work. With several outputs, a record that is in one may still be due in another.
func (t *workTracker) IsRepeat(request *relay.Request) bool {
	t.update()
	ids, isAll := t.outputOf(request)
	return isAll && !request.Producer.Transactional && len(t.outputs) == 1 && !slices.ContainsFunc(ids, func(id compare.Record) bool { return t.writers[id] == nil })
}

// HasUncommitted implements faults.Work. If the output does not show how far the program is, its fetches do.
func (t *workTracker) HasUncommitted() bool {
	t.update()
	return slices.ContainsFunc(t.inputPartitions(), func(p relay.Partition) bool {
		at := t.position(p)
		if t.matchesOutput && t.outputEnd[p] > 0 {
			return t.outputEnd[p] > at.Committed
		}
		return at.Fetched > at.Committed
	})
}

// HasSkipped implements faults.Work.
func (t *workTracker) HasSkipped() (skipped, known bool) {
	t.update()
	for _, p := range t.inputPartitions() {
		t.state(p) // it extends skipped
	}
	t.skipped = slices.DeleteFunc(t.skipped, func(id compare.Record) bool { return t.writers[id] != nil })
	return len(t.skipped) > 0, t.matchesOutput && len(t.outputs) == 1 && len(t.outputEnd) > 0 && len(t.sentEnd) == 0
}

// WatchCommits implements faults.Work.
func (t *workTracker) WatchCommits() func() bool {
	t.update()
	clear(t.watched)
	return func() bool {
		t.update()
		return slices.ContainsFunc(t.inputPartitions(), func(p relay.Partition) bool {
			first, hasInput := t.watched[p]
			return hasInput && t.position(p).Committed > first
		})
	}
}

// PauseInput implements faults.Work.
func (t *workTracker) PauseInput() (resume func()) {
	t.isPaused.Store(true)
	return func() { t.isPaused.Store(false) }
}
