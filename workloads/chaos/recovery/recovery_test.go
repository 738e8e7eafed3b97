package recovery

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const forever = 1000 * time.Hour

// habits describes a correct consumer.
type habits struct {
	partitions, instances int
	recordTime            time.Duration // to process one record; each partition gets one in each pollInterval
	commitRecords         int64         // it commits once it has processed this many records
	commitInterval        time.Duration // and this time has passed
	outputEvery           int64         // of the records, or 0 for a sink
	isOutputKnown         bool          // the checker finds the input records in its output
	pause                 time.Duration // after a fault
}

func pick[T any](rng *rand.Rand, values ...T) T { return values[rng.IntN(len(values))] }

func drawHabits(rng *rand.Rand) habits {
	return habits{
		partitions: pick(rng, 1, 3, 6), instances: pick(rng, 1, 2, 4),
		recordTime:     pick(rng, 0, 0, 200*time.Millisecond, 5*time.Second),
		commitRecords:  pick[int64](rng, 1, 1, 100, 5000, 1e9),
		commitInterval: pick(rng, 0, 0, 5*time.Second, 30*time.Second, 10*time.Minute),
		outputEvery:    pick[int64](rng, 0, 1, 1, 20),
		isOutputKnown:  pick(rng, false, true),
		pause:          pick(rng, 0, 45*time.Second, 80*time.Second),
	}
}

// model is a program whose client prefetches, heartbeats and commits in the background, like librdkafka.
type model struct {
	habits
	Snapshot
	start      time.Time
	processed  []int64         // by partition
	blocked    []time.Duration // by partition, until when it is not processed
	busy       []time.Duration // by instance, until when
	lastCommit []time.Duration // by instance
	hasLeft    int             // the instance that has left its group, or -1
}

func newModel(h habits) (*model, *Checker) {
	m := &model{habits: h, start: time.Now(), hasLeft: -1, processed: make([]int64, h.partitions), blocked: make([]time.Duration, h.partitions),
		busy: make([]time.Duration, h.instances), lastCommit: make([]time.Duration, h.instances)}
	m.Instances, m.Partitions = make([]Instance, h.instances), make([]Partition, h.partitions)
	for p := range m.Partitions {
		m.Partitions[p].Index, m.Partitions[p].Reader = int32(p), p%h.instances
	}
	return m, &Checker{Allowance: 2 * time.Minute, Observe: m.observe, LacksOutput: func([]Partition) (bool, error) { return true, nil },
		ExitsAt: func(Partition, time.Duration) int { return 0 }}
}

func (m *model) observe() Snapshot {
	for m.Time < time.Since(m.start) {
		m.Time += pollInterval
		for i := range m.Instances {
			m.step(i)
		}
	}
	return Snapshot{m.Time, append([]Partition{}, m.Partitions...), append([]Instance{}, m.Instances...), m.InputEnded}
}

func (m *model) step(i int) {
	instance := &m.Instances[i]
	if !instance.IsMember && i != m.hasLeft {
		instance.Joined = m.Time
	}
	if instance.IsMember = i != m.hasLeft; instance.IsMember {
		instance.Confirmed, instance.HasJoined = m.Time, true
	}
	var own []int
	var uncommitted int64
	for index := range m.Partitions {
		p := &m.Partitions[index]
		if p.Reader != i {
			continue
		}
		if !m.InputEnded {
			p.End++
			p.Fetched, instance.Fetched = p.End, m.Time
		}
		for m.processed[index] < p.End && m.Time >= max(m.busy[i], m.blocked[index]) { // a slow one starves its later partitions
			m.processed[index]++
			m.busy[i] = m.Time + m.recordTime
			if m.outputEvery > 0 && m.processed[index]%m.outputEvery == 0 {
				instance.Wrote, instance.Produced = m.Time, m.Time
			}
			if m.outputEvery == 1 && m.isOutputKnown {
				p.Done, p.Missing = m.processed[index], m.processed[index]
			}
		}
		own, uncommitted = append(own, index), uncommitted+m.processed[index]-p.Committed
	}
	if uncommitted >= m.commitRecords && m.Time >= m.lastCommit[i]+m.commitInterval {
		for _, index := range own {
			p := &m.Partitions[index]
			p.Committed, p.Done, p.Missing = m.processed[index], m.processed[index], m.processed[index]
		}
		instance.Wrote, m.lastCommit[i] = m.Time, m.Time
	}
}

func forSeeds(t *testing.T, test func(t *testing.T, rng *rand.Rand)) {
	for seed := range uint64(300) {
		synctest.Test(t, func(t *testing.T) { test(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

func TestCorrectProgramsResume(t *testing.T) {
	forSeeds(t, func(t *testing.T, rng *rand.Rand) {
		m, c := newModel(drawHabits(rng))
		c.Calibrate(t.Context())
		for fault := range 4 {
			for i := range m.busy {
				m.busy[i] = m.Time + m.pause
			}
			m.InputEnded = fault == 3
			if _, err := c.Await(t.Context()); err != nil {
				t.Fatalf("%+v after fault %d: %v", m.habits, fault, err)
			}
		}
		isPrompt := m.commitRecords == 1 && m.commitInterval == 0 && m.recordTime == 0
		if isPrompt && (*c.LongestStall-m.pause).Abs() > pollInterval {
			t.Errorf("%+v: the longest stall is %v", m.habits, *c.LongestStall)
		}
	})
}

func TestStoppedProgramsAreCaught(t *testing.T) {
	forSeeds(t, func(t *testing.T, rng *rand.Rand) {
		h := drawHabits(rng)
		h.commitRecords, h.commitInterval = 1, pick(rng, 0, 5*time.Second)
		bug := pick(rng, "dead thread", "closed consumer", "paused partition")
		if bug == "paused partition" {
			h.recordTime = 0 // a slow program may neglect a partition
		}
		m, c := newModel(h)
		m.hasLeft = pick(rng, -1, 1) // the second instance may join late
		c.Calibrate(t.Context())
		m.hasLeft = -1
		time.Sleep(time.Duration(1+rng.IntN(50)) * pollInterval)
		m.observe()
		switch bug {
		case "paused partition":
			m.blocked[0] = forever
		case "closed consumer":
			m.hasLeft = 0
			for p := range m.Partitions {
				m.Partitions[p].Reader = m.instances - 1
			}
			fallthrough
		default:
			m.busy[0] = forever
		}
		if unchecked, err := c.Await(t.Context()); !errors.As(err, new(*Stopped)) {
			t.Fatalf("%s of %+v: got %q, %v", bug, h, unchecked, err)
		}
	})
}

// assign gives the partitions in turn to some instances.
func (m *model) assign(instances ...int) {
	for p := range m.Partitions {
		m.Partitions[p].Reader = instances[p%len(instances)]
	}
	for _, i := range instances {
		m.Instances[i].Assigned = m.Time
	}
}

func TestDeadConsumerIsCaughtThoughItsClientRejoins(t *testing.T) {
	forSeeds(t, func(t *testing.T, rng *rand.Rand) {
		h := drawHabits(rng)
		h.partitions, h.instances, h.recordTime, h.commitRecords, h.commitInterval = 3, 2, 0, 1, pick(rng, 0, 5*time.Second)
		m, c := newModel(h)
		c.Calibrate(t.Context())
		m.busy[0], m.hasLeft = forever, 0
		m.assign(1)
		// With incremental rebalancing, the client is a member before it has partitions.
		rejoin := m.Time + pick(rng, time.Second, 3*time.Second, 45*time.Second)
		handover := rejoin + pick(rng, 0, 500*time.Millisecond)
		c.Observe = func() Snapshot {
			m.observe()
			if m.Time == rejoin {
				m.hasLeft, m.Instances[0].Assigned = -1, m.Time
			}
			if m.Time == handover {
				m.assign(0, 1)
			}
			return m.observe()
		}
		m.Instances[0].Process = "app1#1"
		if unchecked, err := c.Await(t.Context()); err == nil || !strings.Contains(err.Error(), "app1#1 holds it") {
			t.Fatalf("%+v: got %q, %v", h, unchecked, err)
		}
	})
}

func TestProgramMayRebalanceByHabit(t *testing.T) {
	forSeeds(t, func(t *testing.T, rng *rand.Rand) {
		h := drawHabits(rng)
		h.recordTime, h.commitRecords, h.commitInterval = 0, 1, pick(rng, 0, 5*time.Second)
		m, c := newModel(h)
		period := pick(rng, 300*time.Millisecond, 2*time.Second, 6*time.Second)
		c.Observe = func() Snapshot {
			if m.observe(); m.Time%period == 0 {
				m.Instances[0].Assigned = m.Time
			}
			return m.observe()
		}
		c.Calibrate(t.Context())
		if unchecked, err := c.Await(t.Context()); unchecked != "" || err != nil {
			t.Fatalf("%+v, rebalancing every %v: got %q, %v", h, period, unchecked, err)
		}
	})
}

// Each process of this worker begins with the first partition, and has done its share before it reaches the last.
func TestShortLivedProcessesMayNeglectAPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lifetime = 2 * time.Second
		m, c := newModel(habits{partitions: 3, instances: 1, commitRecords: 1, outputEvery: 1, isOutputKnown: true})
		c.Calibrate(t.Context())
		m.blocked[2] = forever
		c.Observe = func() Snapshot {
			m.observe()
			m.Instances[0].Started = m.Time.Truncate(lifetime)
			return m.observe()
		}
		if unchecked, err := c.Await(t.Context()); unchecked != "" || err != nil {
			t.Errorf("got %q, %v", unchecked, err)
		}
	})
}

func TestCrashLoopEndsWithinTheAllowance(t *testing.T) {
	forSeeds(t, func(t *testing.T, rng *rand.Rand) {
		h := drawHabits(rng)
		h.recordTime, h.commitRecords, h.commitInterval = 0, 1, pick(rng, 0, 5*time.Second)
		m, c := newModel(h)
		c.Calibrate(t.Context())
		m.blocked[0] = forever
		time.Sleep(h.commitInterval) // for the commit of the records before it
		m.observe()
		lifetime := pick(rng, time.Second, 3*time.Second, 12*time.Second, 25*time.Second)
		began := m.Time - 2*lifetime
		c.Observe = func() Snapshot {
			m.observe()
			i := &m.Instances[0]
			i.Started = m.Time - (m.Time-began)%lifetime
			i.Assigned, i.Wrote, i.Produced = i.Started, m.Time, m.Time // each process writes the records before the poison message again
			return m.observe()
		}
		c.ExitsAt = func(p Partition, after time.Duration) int {
			if p.Index != 0 {
				return 0
			}
			if after == 0 {
				after = began
			}
			return int((m.Time-began)/lifetime - max(after-began, 0)/lifetime)
		}
		_, err := c.Await(t.Context())
		if stopped, ok := errors.AsType[*Stopped](err); !ok || stopped.Waited > c.Allowance || !strings.Contains(err.Error(), "each restart fetches") {
			t.Fatalf("%+v, exiting every %v: got %#v", h, lifetime, err)
		}
	})
}

func TestCommitThatSticksAtAMissingRecordIsAStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newModel(habits{partitions: 3, instances: 1, commitRecords: 1, outputEvery: 1, isOutputKnown: true})
		c.Calibrate(t.Context())
		missing := m.Partitions[0].End - 1
		c.Observe = func() Snapshot {
			s := m.observe()
			s.Partitions[0].Missing, s.Partitions[0].Committed = missing, missing
			return s
		}
		if unchecked, err := c.Await(t.Context()); !errors.As(err, new(*Stopped)) {
			t.Errorf("got %q, %v", unchecked, err)
		}
	})
}

func TestNextFaultWaitsForTheCommitOfASkippedRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newModel(habits{partitions: 1, instances: 1, commitRecords: 1, commitInterval: 30 * time.Second, outputEvery: 1, isOutputKnown: true})
		c.Calibrate(t.Context())
		skipped := m.Partitions[0].End - 1
		c.Observe = func() Snapshot {
			s := m.observe()
			if s.Partitions[0].Committed <= skipped {
				s.Partitions[0].Missing = skipped
			}
			return s
		}
		if _, err := c.Await(t.Context()); err != nil || m.Partitions[0].Committed <= skipped {
			t.Errorf("got %v with the commit at %d, and %d was skipped", err, m.Partitions[0].Committed, skipped)
		}
	})
}

func TestStandbysMayTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newModel(habits{partitions: 1, instances: 2, commitRecords: 1})
		m.hasLeft = 1
		c.Observe = func() Snapshot {
			s := m.observe()
			s.Instances[0].IsMember = true // a static member sends no LeaveGroup
			return s
		}
		c.Calibrate(t.Context())
		for fault := range 3 {
			m.hasLeft, m.Partitions[0].Reader = m.Partitions[0].Reader, m.hasLeft
			if _, err := c.Await(t.Context()); err != nil {
				t.Fatalf("after fault %d: %v", fault, err)
			}
		}
	})
}

func TestRecordsThatNeedNoOutputAreNoStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newModel(habits{partitions: 1, instances: 1, commitRecords: 1})
		c.LacksOutput = func([]Partition) (bool, error) { return false, nil }
		c.Calibrate(t.Context())
		m.commitInterval = forever
		if unchecked, err := c.Await(t.Context()); unchecked == "" || err != nil {
			t.Errorf("got %q, %v", unchecked, err)
		}
	})
}

func TestSilentProducerHasStoppedOnlyAfterAFailure(t *testing.T) {
	for _, failed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var producer Instance
			start, isSilent := time.Now(), false
			c := Checker{Allowance: time.Minute, Observe: func() Snapshot {
				if !isSilent {
					producer.Wrote = time.Since(start)
				}
				return Snapshot{Time: time.Since(start), Instances: []Instance{producer}}
			}}
			c.Calibrate(t.Context())
			isSilent, producer.WriteFailed = true, failed
			if unchecked, err := c.Await(t.Context()); (err != nil) != failed || (unchecked == "") != failed {
				t.Errorf("failed=%t: got %q, %v", failed, unchecked, err)
			}
		})
	}
}
