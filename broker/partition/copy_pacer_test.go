package partition

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/fetcher"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// A reassignmentCase describes a reassignment that adds node 3 to a partition that node 1 leads.
type reassignmentCase struct {
	liveOn    []metadata.NodeID // the nodes that have live traffic
	liveBytes int64             // per millisecond
	isr       []metadata.NodeID
	throttled bool
	harmless  bool // the copy does not delay commits
}

// copyTime returns how long node 3 needs for a backlog of eight responses, if each step of the cluster takes 1 ms.
func (rc reassignmentCase) copyTime(t *testing.T) time.Duration {
	const responses = 8
	c := newCluster(t)
	c.at.Now = clock.Instant(time.Hour)
	leader, added := c.nodes[1], c.nodes[3]
	topic := clusterTopic
	if rc.throttled {
		topic.Config.FollowerThrottledReplicas = "0:3"
	}
	assign := func(state metadata.Partition, nodes ...*member) {
		state.Topic, state.Leader = topic.ID, leader.id
		for _, n := range nodes {
			var out Output
			n.table.Assign(Assignment{Topic: topic, Partition: &state, MinISR: 1}, nil, c.at, &out)
			c.act(n, &out)
		}
	}
	assign(metadata.Partition{Replicas: []metadata.NodeID{1}, ISR: []metadata.NodeID{1}}, leader)
	for range responses {
		var out Output
		c.produce(leader, 1, record.NewBuilder().Append(1, nil, make([]byte, 600<<10)).Build(record.Options{}), &out)
		c.act(leader, &out)
		c.run(leader, len(leader.queue))
	}
	c.at.Now = c.at.Now.Add(2 * time.Second) // those appends are no longer live traffic
	assign(metadata.Partition{Epoch: 1, Replicas: []metadata.NodeID{1, 2, 3}, Adding: []metadata.NodeID{3}, ISR: rc.isr}, leader, added)

	for _, id := range rc.liveOn { // earlier work has shown its effect on commits
		live := &c.nodes[id].table.live
		for i := range time.Duration(12) {
			now, latency := time.Duration(c.at.Now)-(12-i)*100*time.Millisecond, time.Millisecond
			if !rc.harmless {
				latency <<= 2 * i
			}
			live.Period(1, time.Millisecond, now)
			live.Committed(latency, now)
		}
	}

	start := c.at.Now
	for added.table.catalog.Partition(clusterLog).Replica.OnDisk() < responses {
		if c.at.Now.Sub(start) > 10*time.Second {
			t.Fatal("the copy does not end")
		}
		c.at.Now = c.at.Now.Add(time.Millisecond)
		for _, id := range rc.liveOn {
			c.nodes[id].table.live.Appended(rc.liveBytes, time.Duration(c.at.Now))
		}
		for _, n := range []*member{leader, added} {
			c.run(n, len(n.queue))
			if c.at.Now >= n.table.NextWake() {
				var out Output
				n.table.Wake(c.at, &out)
				c.act(n, &out)
			}
		}
		for _, report := range GroupProgress(added.id, added.epoch, added.progress) {
			var out Output
			leader.table.Progress(added.id, report.Req, c.at, &out)
			c.act(leader, &out)
		}
		added.progress = nil
		var out fetcher.Output
		added.fetcher.Wake(c.at.Now, &out)
		c.fetched(added, &out)
	}
	return c.at.Now.Sub(start)
}

func TestReassignmentYieldsToLiveTraffic(t *testing.T) {
	both, fullISR := []metadata.NodeID{1, 3}, []metadata.NodeID{1, 2}
	fullSpeed := reassignmentCase{isr: fullISR}.copyTime(t)
	for name, tc := range map[string]struct {
		reassignmentCase
		yields bool
	}{
		"live traffic on the leader":   {reassignmentCase{liveOn: both[:1], liveBytes: 1, isr: fullISR}, true},
		"live traffic on the follower": {reassignmentCase{liveOn: both[1:], liveBytes: 1, isr: fullISR}, true},
		"live traffic on both":         {reassignmentCase{liveOn: both, liveBytes: 1, isr: fullISR}, true},
		"heavy live traffic":           {reassignmentCase{liveOn: both, liveBytes: 100 << 20, isr: fullISR}, false},
		"under-replicated":             {reassignmentCase{liveOn: both, liveBytes: 1, isr: fullISR[:1]}, false},
		"a throttle sets the rate":     {reassignmentCase{liveOn: both, liveBytes: 1, isr: fullISR, throttled: true}, false},
	} {
		took := tc.copyTime(t)
		// The first turn on each side is the longest possible, and the others take eight times a response.
		limit := 2*2*job.MaxPause + 8*fullSpeed
		if tc.yields && (took < 4*fullSpeed || took > limit) || !tc.yields && took != fullSpeed {
			t.Errorf("%s: the copy takes %v, and %v on an idle cluster", name, took, fullSpeed)
		}
	}
}

func TestHarmlessReassignmentHardlyYields(t *testing.T) {
	rc := reassignmentCase{isr: []metadata.NodeID{1, 2}, liveBytes: 1, harmless: true}
	fullSpeed := rc.copyTime(t)
	rc.liveOn = []metadata.NodeID{1, 3}
	if took := rc.copyTime(t); took > fullSpeed+job.MaxPause/2 {
		t.Errorf("the copy takes %v, and %v on an idle cluster", took, fullSpeed)
	}
}

func TestSlowCommitsSlowBackgroundWork(t *testing.T) {
	const step = 10 * time.Millisecond
	c := newCluster(t)
	leader, only := c.nodes[1], []metadata.NodeID{1}
	state := metadata.Partition{Topic: clusterTopic.ID, Leader: leader.id, Replicas: only, ISR: only}
	var out Output
	leader.table.Assign(Assignment{Topic: clusterTopic, Partition: &state, MinISR: 1}, nil, c.at, &out)
	c.act(leader, &out)
	periodAfter := func(latency time.Duration) (period time.Duration) {
		for range 6 {
			var out Output
			c.at.Now = c.at.Now.Add(100 * time.Millisecond)
			c.produce(leader, 1, record.NewBuilder().Append(1, nil, nil).Build(record.Options{}), &out)
			c.act(leader, &out)
			c.at.Now = c.at.Now.Add(latency)
			c.run(leader, len(leader.queue))
			period = leader.table.live.Period(1<<20, step, time.Duration(c.at.Now))
		}
		return period
	}
	if usual, slow := periodAfter(5*time.Millisecond), periodAfter(20*time.Millisecond); usual >= step || slow <= step {
		t.Errorf("steps of %v start every %v, and every %v once commits are slow", step, usual, slow)
	}
}

// The copy takes 100 records in a step at full speed, and 1 in a step in which it yields.
func TestYieldingCopyCatchesUp(t *testing.T) {
	const backlog = 1_000_000
	for _, writtenPerStep := range []record.Offset{0, 1, 10, 50, 99} {
		var c local.ReplicaCopy
		offset, highWatermark, yielded := record.Offset(0), record.Offset(backlog), 0
		for step := 0; offset < highWatermark; step++ {
			if step > 2*backlog {
				t.Fatalf("with %d records written per step, the copy is still %d behind", writtenPerStep, highWatermark-offset)
			}
			copied := record.Offset(100)
			if c.Yields(offset, highWatermark) {
				copied = 1
				yielded++
			}
			highWatermark += writtenPerStep
			offset = min(offset+copied, highWatermark)
		}
		if writtenPerStep <= 1 && yielded < backlog/100 {
			t.Errorf("with %d records written per step, the copy has yielded only %d times", writtenPerStep, yielded)
		}
		// A replica that has caught up must stay free to follow the high watermark.
		c.Yields(offset, highWatermark)
		if c.Yields(offset, highWatermark+10) {
			t.Errorf("with %d records written per step, the copy yields after it has caught up", writtenPerStep)
		}
	}
}
