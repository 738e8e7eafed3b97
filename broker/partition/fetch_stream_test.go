package partition

import (
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/partition/fetcher"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/logdir"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	testWindowBytes = 4000
	testBatchBytes  = 500 // at most
)

// streamLink is a connection from follower 2 to leader 1, which delivers messages only when told to.
type streamLink struct {
	*cluster
	leader, follower *member
	requests         []fetcher.Call
	responses        []streamResponse
}

type streamResponse struct {
	seq uint64
	*wire.Fetched
}

func newStreamLink(t *testing.T, isr string) *streamLink {
	c := newCluster(t)
	l := &streamLink{cluster: c, leader: c.nodes[1], follower: c.nodes[2]}
	c.link = l
	cfg := fetcher.DefaultConfig()
	cfg.Self, cfg.MaxBytes, cfg.PartitionMaxBytes = 2, testWindowBytes, 2*testBatchBytes
	l.follower.fetcher = fetcher.New(cfg)
	l.follower.fetcher.SetBrokerEpoch(l.follower.epoch)
	if isr == "1" {
		l.do("broker id=2 fenced") // so that it stays outside
	}
	l.do("assign leader=1 nodes=1,2 replicas=1,2 min=1 isr=" + isr)
	l.pass(time.Millisecond)
	l.roundTrip()
	l.pass(cfg.MaxWait)
	l.roundTrip()
	l.roundTrip()
	return l
}

// do runs commands of the stories, and then the timers that are due.
func (l *streamLink) do(commands ...string) {
	for _, line := range commands {
		cmd, args, err := datadriven.ParseLine(line)
		if err != nil {
			l.t.Fatal(err)
		}
		l.command(&datadriven.TestData{Cmd: cmd, CmdArgs: args})
	}
	l.pass(0)
}

func (l *streamLink) pass(d time.Duration) {
	l.at.Now = l.at.Now.Add(d)
	l.command(&datadriven.TestData{Cmd: "pass"})
	var out fetcher.Output
	l.follower.fetcher.Wake(l.at.Now, &out)
	l.requests = append(l.requests, out.Calls...)
}

// write appends batches at the leader, in one commit group.
func (l *streamLink) write(batches int) {
	for range batches {
		l.do("produce bytes=400 acks=1")
	}
	l.do("write")
	l.do("sync")
}

func (l *streamLink) deliverRequests(n int) {
	for ; n > 0 && len(l.requests) > 0; n-- {
		call := l.requests[0]
		l.requests = l.requests[1:]
		l.send(l.follower, call)
	}
}

func (l *streamLink) deliverResponses(n int) {
	for ; n > 0 && len(l.responses) > 0; n-- {
		r := l.responses[0]
		l.responses, r.MayStream = l.responses[1:], true
		var out fetcher.Output
		l.follower.fetcher.HandleResponse(1, r.seq, r.Fetched, nil, l.at.Now, &out)
		l.fetched(l.follower, &out)
	}
	l.pass(0)
}

func (l *streamLink) roundTrip() {
	l.deliverRequests(len(l.requests))
	l.do("run")
	l.deliverResponses(len(l.responses))
	l.do("run node=2", "progress node=2")
}

func (l *streamLink) bytesInFlight() (bytes int64) {
	for _, r := range l.responses {
		bytes += r.RecordBytes
	}
	return bytes
}

func (n *member) replica() *replica.Replica { return &n.table.catalog.Partition(clusterLog).Replica }

// catchUp reports whether the follower comes to have and commit all records.
func (l *streamLink) catchUp() bool {
	for range 2000 {
		if l.follower.replica().HighWatermark() == l.leader.replica().LogEnd() {
			return true
		}
		l.roundTrip()
		l.pass(highWatermarkDelay)
	}
	return false
}

func (l *streamLink) wantFollowerEnd(want record.Offset) {
	l.t.Helper()
	if got := l.follower.replica().LogEnd(); got != want {
		l.t.Fatalf("the follower's log ends at %d, want %d", got, want)
	}
}

func TestLeaderStreamsWithoutRequests(t *testing.T) {
	l := newStreamLink(t, "1,2")
	l.write(1)
	l.write(2)
	l.write(1)
	if len(l.responses) != 3 {
		t.Errorf("%d responses, want one for each of 3 commit groups", len(l.responses))
	}
	l.deliverResponses(3)
	l.wantFollowerEnd(4)
}

func TestHighWatermarkWaitsUnlessAConsumerDoes(t *testing.T) {
	for _, hasConsumer := range []bool{false, true} {
		l := newStreamLink(t, "1,2")
		if hasConsumer {
			l.do("consume node=2 rack=b wait=1000")
		}
		l.write(1)
		for range 3 {
			l.roundTrip()
		}
		if known := l.follower.replica().HighWatermark() == 1; known != hasConsumer {
			t.Errorf("with consumer: %t, but high watermark sent at once: %t", hasConsumer, known)
		}
		l.pass(highWatermarkDelay)
		l.roundTrip()
		if l.follower.replica().HighWatermark() != 1 {
			t.Error("no high watermark after the delay")
		}
	}
}

func TestBacklogIsStreamedOnlyIfTheFollowerGainsSlowly(t *testing.T) {
	l := newStreamLink(t, "1")
	l.write(30)
	l.roundTrip()
	l.roundTrip()
	l.wantFollowerEnd(4)
	l.write(2)
	l.roundTrip()
	l.wantFollowerEnd(13) // a whole window more
}

func TestFaultyLeaderLosesTheStream(t *testing.T) {
	for name, spoil := range map[string]func(*streamLink){
		"gap":       func(l *streamLink) { l.responses = append(l.responses[:1], l.responses[2:]...) },
		"duplicate": func(l *streamLink) { l.responses[1] = l.responses[0] },
		"window":    func(l *streamLink) { l.responses[1].RecordBytes = testWindowBytes },
	} {
		t.Run(name, func(t *testing.T) {
			l := newStreamLink(t, "1,2")
			l.write(8)
			spoil(l)
			l.deliverResponses(len(l.responses))
			l.wantFollowerEnd(2)
			if !l.catchUp() {
				t.Error("the follower does not recover")
			}
		})
	}
}

func TestFollowerWithABusyDiskTakesWhatIsUnderWay(t *testing.T) {
	l := newStreamLink(t, "1,2")
	l.write(30)
	for range 3 {
		l.deliverResponses(len(l.responses))
		l.deliverRequests(len(l.requests))
	}
	l.wantFollowerEnd(9) // one window
	if !l.catchUp() {
		t.Fatal("the follower does not resume")
	}
	if stats := l.leader.table.Stats; stats.ReplicatedBytesOut != stats.BytesIn {
		t.Errorf("%d bytes were sent for %d", stats.ReplicatedBytesOut, stats.BytesIn)
	}
}

// However messages and disk jobs interleave, the window holds, and the two sides agree on every position.
func TestStreamsInAnyInterleaving(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		l := newStreamLink(t, rapid.SampledFrom([]string{"1,2", "1"}).Draw(rt, "isr"))
		count := rapid.IntRange(1, 4)
		rt.Repeat(map[string]func(*rapid.T){
			"write": func(rt *rapid.T) {
				for len(l.leader.queue) > 0 {
					l.do("run")
				}
				l.write(rapid.SampledFrom([]int{1, 1, 3, 70}).Draw(rt, "batches")) // the last needs read jobs
			},
			"requests":  func(rt *rapid.T) { l.deliverRequests(count.Draw(rt, "n")) },
			"responses": func(rt *rapid.T) { l.deliverResponses(count.Draw(rt, "n")) },
			"read":      func(*rapid.T) { l.do("run") },
			"sync":      func(*rapid.T) { l.do("run node=2", "progress node=2") },
			"fail": func(*rapid.T) {
				for len(l.follower.queue) > 0 {
					l.do("refuse node=2")
				}
			},
			"pass": func(rt *rapid.T) { l.pass(time.Duration(count.Draw(rt, "n")) * 300 * time.Millisecond) },
			"": func(rt *rapid.T) {
				if bytes := l.bytesInFlight(); bytes >= testWindowBytes+testBatchBytes {
					rt.Fatalf("%d bytes are in flight", bytes)
				}
			},
		})
		if !l.catchUp() {
			rt.Fatal("the follower does not catch up")
		}
		if l.follower.fetcher.Stats.Failures > 0 || strings.Contains(l.sb.String(), "corrupt") {
			rt.Fatal("the follower has rejected a response")
		}
	})
}

func TestSlowDiskOfAFollowerStopsNoOther(t *testing.T) {
	l := newStreamLink(t, "1,2")
	table := l.follower.table
	slow := &local.Directory{Dir: new(logdir.Dir)}
	table.catalog.Dirs = append(table.catalog.Dirs, slow)
	table.follower.pendingBytes = 2 * table.cfg.FollowMaxBytes
	slow.Space.WriteSubmitted(table.follower.pendingBytes)
	l.write(30)
	if !l.catchUp() {
		t.Error("the partition waits for another directory")
	}
}
