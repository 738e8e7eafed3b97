package anomaly

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// KafkaOp is one completed operation of Jepsen's Kafka workload: an assign if Assign is set, and
// otherwise its Sends followed by its Polls. As in Jepsen, a key names one log, like a Kafka
// partition, and a process is a client. A client that restarts after a crash is a new Process.
type KafkaOp struct {
	Process int
	Outcome history.Outcome
	Sends   []KafkaSend
	Polls   []KafkaPoll
	Assign  []string // the keys to poll from now on; nil unless this is an assign
}

// KafkaSend is one sent message. Offset is NoOffset if unknown. It may be known even if the
// operation as a whole is not OK.
type KafkaSend struct {
	Key    string
	Value  history.Value
	Offset history.Offset
}

// KafkaPoll holds the records that one poll returned for one key, in the order returned.
type KafkaPoll struct {
	Key     string
	Records []history.Record
}

// Kafka finds the anomalies of Jepsen's Kafka workload for consumers that use assign. ops
// must be in order of completion, and the values of each key must be unique. In a finding,
// the topic is the key and Operations holds indexes in ops.
//
// Anomalies that need transactions are not checked: precommitted reads and cycles.
//
// Source: jepsen.tests.kafka (Jepsen 0.3.7), documentation of each anomaly.
func Kafka(ops []KafkaOp) []Finding {
	c := &kafkaCheck{ops: ops, keys: make(map[string]*kafkaKey)}
	c.collectRecords()
	for _, name := range c.keyNames {
		c.keys[name].buildOrder()
	}
	for _, name := range c.keyNames {
		c.checkKey(c.keys[name])
	}
	c.checkProcesses()
	var all []Finding
	for _, name := range c.keyNames {
		all = append(all, c.keys[name].report.sorted()...)
	}
	return all
}

type kafkaCheck struct {
	ops      []KafkaOp
	keys     map[string]*kafkaKey
	keyNames []string // the keys; sorted by collectRecords
}

// kafkaKey is what is known about one key.
type kafkaKey struct {
	report
	writers map[history.Value]int // index of the operation that sent each value
	polled  map[history.Value]int // the first OK operation that returned it
	records []history.Record      // every (offset, value) known to be in the log
	// The fields below number the occupied offsets from 0, so that a gap in the offsets does not
	// look like a skipped record. This number is called the record's index. A value has several
	// indexes only if it was duplicated.
	order      []history.Record      // one record for each index
	firstIndex map[history.Value]int // the lowest index of each value
	lastIndex  map[history.Value]int // the highest index of each value
}

// key returns the state of a key, which it creates on first use.
func (c *kafkaCheck) key(name string) *kafkaKey {
	k := c.keys[name]
	if k == nil {
		k = &kafkaKey{
			report:  report{partition: history.Partition{Topic: name}},
			writers: make(map[history.Value]int), polled: make(map[history.Value]int),
			firstIndex: make(map[history.Value]int), lastIndex: make(map[history.Value]int),
		}
		c.keys[name] = k
		c.keyNames = append(c.keyNames, name)
	}
	return k
}

// collectRecords fills writers, polled and records for every key. It adds the offsets of sends in a second
// loop, because tookEffect needs all polls.
func (c *kafkaCheck) collectRecords() {
	for i := range c.ops {
		for _, s := range c.ops[i].Sends {
			c.key(s.Key).writers[s.Value] = i
		}
		for _, p := range c.ops[i].Polls {
			k := c.key(p.Key)
			for _, r := range p.Records {
				// Records returned by a poll are in the log even if its operation is not
				// OK.
				k.records = append(k.records, r)
				if _, duplicate := k.polled[r.Value]; !duplicate && c.ops[i].Outcome == history.OK {
					k.polled[r.Value] = i
				}
			}
		}
	}
	for i := range c.ops {
		if !c.tookEffect(i) {
			continue
		}
		for _, s := range c.ops[i].Sends {
			if s.Offset != history.NoOffset {
				k := c.key(s.Key)
				k.records = append(k.records, history.Record{Offset: s.Offset, Value: s.Value})
			}
		}
	}
	slices.Sort(c.keyNames)
}

// tookEffect reports whether an operation's sends are known to be in the log: it is OK, or
// its outcome is unknown and one of them was polled.
func (c *kafkaCheck) tookEffect(i int) bool {
	switch c.ops[i].Outcome {
	case history.OK:
		return true
	case history.Failed:
		return false
	}
	return slices.ContainsFunc(c.ops[i].Sends, func(s KafkaSend) bool {
		_, polled := c.key(s.Key).polled[s.Value]
		return polled
	})
}

// buildOrder sorts records, removes repeated ones, and fills order, firstIndex and lastIndex. If one
// offset has several values, order holds the least.
func (k *kafkaKey) buildOrder() {
	slices.SortFunc(k.records, func(a, b history.Record) int {
		return cmp.Or(cmp.Compare(a.Offset, b.Offset), cmp.Compare(a.Value, b.Value))
	})
	k.records = slices.Compact(k.records)
	for _, r := range k.records {
		if n := len(k.order); n == 0 || k.order[n-1].Offset != r.Offset {
			k.order = append(k.order, r)
		}
		i := len(k.order) - 1
		if _, duplicate := k.firstIndex[r.Value]; !duplicate {
			k.firstIndex[r.Value] = i
		}
		k.lastIndex[r.Value] = i
	}
}

// checkKey reports the anomalies of one key that do not depend on the order of operations:
// conflicting offsets, polled values without a valid send, and sent values that were never polled.
func (c *kafkaCheck) checkKey(k *kafkaKey) {
	k.checkConflicts()
	maxPolled := -1 // highest polled index; all lower ones must have been polled too
	for _, v := range slices.Sorted(maps.Keys(k.polled)) {
		if i, ok := k.firstIndex[v]; ok {
			maxPolled = max(maxPolled, i)
		}
		f := Finding{Operations: []int{k.polled[v]}, Values: []history.Value{v}}
		sender, ok := k.writers[v]
		switch {
		case !ok:
			f.Kind, f.Text = Unwritten, fmt.Sprintf("%d was polled but never sent", v)
		case c.ops[sender].Outcome == history.Failed:
			f.Kind, f.Operations = AbortedRead, append(f.Operations, sender)
			f.Text = fmt.Sprintf("%d was polled, but its send failed", v)
		default:
			continue
		}
		k.add(f)
	}
	c.checkUnpolled(k, maxPolled)
}

// checkConflicts reports offsets with two values and values at two offsets. k.records must be sorted.
func (k *kafkaKey) checkConflicts() {
	offsetOf := make(map[history.Value]history.Offset)
	for i, r := range k.records {
		if i > 0 && k.records[i-1].Offset == r.Offset {
			k.add(Finding{Kind: InconsistentOffsets, Offsets: []history.Offset{r.Offset}, Values: []history.Value{k.records[i-1].Value, r.Value},
				Operations: k.writersOf(k.records[i-1].Value, r.Value),
				Text:       fmt.Sprintf("offset %d is both %d and %d", r.Offset, k.records[i-1].Value, r.Value)})
		}
		if before, duplicate := offsetOf[r.Value]; duplicate {
			k.add(Finding{Kind: Duplicate, Offsets: []history.Offset{before, r.Offset}, Values: []history.Value{r.Value},
				Operations: k.writersOf(r.Value),
				Text:       fmt.Sprintf("%d is at %d and at %d", r.Value, before, r.Offset)})
		}
		offsetOf[r.Value] = r.Offset
	}
}

func (k *kafkaKey) writersOf(values ...history.Value) []int {
	var ops []int
	for _, v := range values {
		if w, ok := k.writers[v]; ok {
			ops = append(ops, w)
		}
	}
	return ops
}

// checkUnpolled reports values that were sent and never polled. maxPolled is the highest polled index.
// A value is lost if its send took effect and a poll got as far as its index. It is unseen if its
// send was acknowledged. One value can be both.
func (c *kafkaCheck) checkUnpolled(k *kafkaKey, maxPolled int) {
	for _, v := range slices.Sorted(maps.Keys(k.writers)) {
		if _, polled := k.polled[v]; polled {
			continue
		}
		sender := k.writers[v]
		if i, ok := k.lastIndex[v]; ok && i <= maxPolled && c.tookEffect(sender) {
			k.add(Finding{Kind: LostWrite, Operations: []int{sender}, Offsets: []history.Offset{k.order[i].Offset}, Values: []history.Value{v},
				Text: fmt.Sprintf("%d was sent to offset %d and never polled, though offset %d was",
					v, k.order[i].Offset, k.order[maxPolled].Offset)})
		}
		if c.ops[sender].Outcome == history.OK {
			k.add(Finding{Kind: Unseen, Operations: []int{sender}, Values: []history.Value{v}, Text: fmt.Sprintf("%d was sent and never polled", v)})
		}
	}
}

// kafkaProcess holds the last value that one process polled and sent, by key.
type kafkaProcess struct {
	polled, sent map[string]kafkaPosition
}

// kafkaPosition is a value and the index of the operation that polled or sent it.
type kafkaPosition struct {
	value history.Value
	op    int
}

// checkProcesses checks that the successive polls and sends of each process advance through each
// key.
func (c *kafkaCheck) checkProcesses() {
	processes := make(map[int]*kafkaProcess)
	for i := range c.ops {
		o := &c.ops[i]
		p := processes[o.Process]
		if p == nil {
			p = &kafkaProcess{polled: make(map[string]kafkaPosition), sent: make(map[string]kafkaPosition)}
			processes[o.Process] = p
		}
		if o.Assign != nil {
			// The process loses its position in every key that is no longer assigned, so it may
			// restart anywhere in that key later.
			if o.Outcome != history.Failed {
				keepOnly(p.polled, o.Assign)
				keepOnly(p.sent, o.Assign)
			}
			continue
		}
		c.checkPolls(p, i)
		c.checkSends(p, i)
	}
}

func keepOnly(positions map[string]kafkaPosition, keys []string) {
	for key := range positions {
		if !slices.Contains(keys, key) {
			delete(positions, key)
		}
	}
}

// checkPolls checks that each poll of operation i continues where the process's last successful
// poll of that key ended, and that its own records are consecutive. It updates p.polled.
func (c *kafkaCheck) checkPolls(p *kafkaProcess, i int) {
	for _, poll := range c.ops[i].Polls {
		if len(poll.Records) == 0 {
			continue
		}
		k := c.key(poll.Key)
		if before, ok := p.polled[poll.Key]; ok {
			k.checkAdvance(before, kafkaPosition{poll.Records[0].Value, i}, PollSkip, NonmonotonicPoll)
		}
		for j := 1; j < len(poll.Records); j++ {
			k.checkAdvance(kafkaPosition{poll.Records[j-1].Value, i}, kafkaPosition{poll.Records[j].Value, i}, IntPollSkip, IntNonmonotonicPoll)
		}
		if c.ops[i].Outcome == history.OK {
			p.polled[poll.Key] = kafkaPosition{poll.Records[len(poll.Records)-1].Value, i}
		}
	}
}

// checkSends checks that each send of operation i lands after the process's previous send to that
// key, and updates p.sent. Skips are not checked, since other processes send to the key too.
func (c *kafkaCheck) checkSends(p *kafkaProcess, i int) {
	if c.ops[i].Outcome == history.Failed {
		return
	}
	sentTo := make(map[string]bool) // keys this operation has sent to
	for _, s := range c.ops[i].Sends {
		backwards := NonmonotonicSend
		if sentTo[s.Key] {
			backwards = IntNonmonotonicSend
		}
		if before, ok := p.sent[s.Key]; ok {
			c.key(s.Key).checkAdvance(before, kafkaPosition{s.Value, i}, "", backwards)
		}
		sentTo[s.Key] = true
		p.sent[s.Key] = kafkaPosition{s.Value, i}
	}
}

// checkAdvance checks two successive positions. It reports kind backwards if to is not after from, and
// kind skip, unless that is empty, if to is more than one index after it. A value whose offset is
// unknown is not checked.
func (k *kafkaKey) checkAdvance(from, to kafkaPosition, skip, backwards Kind) {
	fromIndex, okFrom := k.lastIndex[from.value]
	toIndex, okTo := k.lastIndex[to.value]
	if !okFrom || !okTo {
		return
	}
	fromOffset, toOffset := k.order[fromIndex].Offset, k.order[toIndex].Offset
	f := Finding{Operations: []int{to.op}, Values: []history.Value{from.value, to.value}, Offsets: []history.Offset{fromOffset, toOffset}}
	if from.op != to.op {
		f.Operations = append(f.Operations, from.op)
	}
	switch {
	case toIndex <= fromIndex:
		f.Kind = backwards
		f.Text = fmt.Sprintf("after %d at %d came %d at %d", from.value, fromOffset, to.value, toOffset)
	case toIndex > fromIndex+1 && skip != "":
		skipped := k.order[fromIndex+1].Offset
		f.Kind = skip
		f.Text = fmt.Sprintf("after %d at %d came %d at %d, past offset %d", from.value, fromOffset, to.value, toOffset, skipped)
	default:
		return
	}
	k.add(f)
}
