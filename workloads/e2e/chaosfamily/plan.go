package main

import "time"

// kind is a program's bug, or the guarantee of a correct program.
type kind string

const (
	loss          kind = "loss"           // commits without waiting for its output
	reorderPool   kind = "reorder-pool"   // writes records as their workers finish
	reorderRetry  kind = "reorder-retry"  // has several requests in flight, without idempotence
	duplication   kind = "duplication"    // commits its offsets outside its transactions
	deadConsumer  kind = "dead-consumer"  // its handler ends at an error, and its process lives on
	poisonMessage kind = "poison-message" // exits at one record
	skippedRecord kind = "skipped-record" // skips a record for which it cannot read the schema
	failedInsert  kind = "failed-insert"  // logs a failed insert into its database, and commits
	abortedRead   kind = "aborted-read"   // reads the records of aborted transactions

	atLeastOnce kind = "at-least-once"
	exactlyOnce kind = "exactly-once"
	correctSink kind = "correct-sink" // the correction of failedInsert and abortedRead
)

// kinds begins with long runs. The position of a kind selects its seeds and habits.
var kinds = []kind{exactlyOnce, atLeastOnce, duplication, loss, reorderPool, reorderRetry, skippedRecord, deadConsumer, poisonMessage,
	correctSink, failedInsert, abortedRead}

func (k kind) isCorrect() bool { return k == atLeastOnce || k == exactlyOnce || k == correctSink }

// isSink reports whether the program writes to a database instead of a topic.
func (k kind) isSink() bool { return k == correctSink || k == failedInsert || k == abortedRead }

// batching is what a program processes at a time.
type batching string

const (
	oneRecord  batching = "one record"
	onePoll    batching = "one poll"
	tenSeconds batching = "ten seconds"
)

// program is one member of the family.
type program struct {
	Kind kind
	// CommitInterval is 0 for a commit after each batch. Other commits are automatic, except those of transactions.
	CommitInterval time.Duration
	Batching       batching
	Instances      int
	// StaysInGroup is set if the program leaves its client open after an error, and goes on after a failed commit.
	StaysInGroup bool
}

// The values of the habits. Each has levels of them.
const levels = 3

var (
	commitIntervals = [levels]time.Duration{0, 5 * time.Second, 20 * time.Second}
	batchings       = [levels]batching{oneRecord, onePoll, tenSeconds}
)

// plan returns the programs of a round. Each bug meets each value of each habit, and each correct program meets each
// pair of values.
func plan(round int) (programs []program) {
	for i, k := range kinds {
		shifts := []int{i + round}
		switch {
		case k.isCorrect():
			shifts = []int{0, 1, 2}
		case k == reorderPool || k == reorderRetry:
			shifts = []int{1 + (i+round)%2} // a program that commits each record before it reads the next cannot reorder
		}
		for _, shift := range shifts {
			for level := range levels {
				stays := (level+i+round)%2 == 0
				if k.isCorrect() {
					stays = (shift+round)%2 == 0
				}
				programs = append(programs, program{
					Kind:           k,
					CommitInterval: commitIntervals[level],
					Batching:       batchings[(level+shift)%levels],
					Instances:      1 + (level+2*shift+round)%levels,
					StaysInGroup:   stays,
				})
			}
		}
	}
	return programs
}
