package broker_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/simdisk"
)

// emptiedVoters returns a cluster whose three voters have formed a new quorum, and its stopped observer, which has the
// former metadata.
func emptiedVoters(t *testing.T) (w *testCluster, survivor *testNode) {
	w = newTestCluster(t, 3, 4)
	w.ready()
	w.nodes[4].create("old", 1)
	for _, n := range w.list() {
		n.kill()
	}
	w.nodes[4].disk = w.nodes[4].disk.Kill()
	for _, n := range w.list()[:3] {
		n.disk = simdisk.New()
		n.start()
	}
	w.ready()
	return w, w.nodes[4]
}

func (w *testCluster) runFor(d time.Duration) {
	for end := w.now + clock.Instant(d); w.now < end; {
		w.advance()
	}
}

func (n *testNode) createsTopic(name string) bool {
	return n.roundTrip(wire.Request{Body: createTopicRequest(name)}).Body.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode == 0
}

func TestEmptiedVotersRejectWrites(t *testing.T) {
	for name, c := range map[string]struct {
		hasTopic bool
		age      time.Duration // of the new quorum when the survivor returns
		rejects  bool
	}{
		"without topics":   {false, 2 * time.Minute, true},
		"new with a topic": {true, 0, true},
		"established":      {true, 2 * time.Minute, false},
	} {
		t.Run(name, func(t *testing.T) {
			w, survivor := emptiedVoters(t)
			if c.hasTopic {
				w.nodes[1].create("new", 1)
			}
			w.runFor(c.age)
			survivor.start()
			w.runFor(10 * time.Second)
			survivor.kill() // as pawl recover quorum requires
			w.runFor(2 * time.Minute)

			for _, n := range w.list()[:3] {
				if n.createsTopic("more"+string(rune('0'+n.id))) == c.rejects {
					t.Errorf("node %d creates topics: %t", n.id, c.rejects)
				}
			}
			metadata := &kmsg.MetadataRequest{Version: 9, AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new("auto")}}}
			w.nodes[1].roundTrip(wire.Request{Body: metadata})
			if _, created := w.nodes[1].node.Image().Topic("auto"); created == c.rejects {
				t.Errorf("a topic is created on first use: %t", created)
			}
			if c.hasTopic {
				resp := w.leader("new", 0).roundTrip(produceRequest("new", 0, batchOf(1))).Body.(*kmsg.ProduceResponse)
				if code := resp.Topics[0].Partitions[0].ErrorCode; (code != 0) != c.rejects {
					t.Errorf("a record gets error %d", code)
				}
			}
		})
	}
}

// Both ways to give up the old cluster that health advises let the new one accept writes.
func TestOldClusterIsGivenUp(t *testing.T) {
	for name, giveUp := range map[string]func(w *testCluster, survivor *testNode){
		"empty the survivor": func(_ *testCluster, survivor *testNode) {
			survivor.disk = simdisk.New()
			survivor.start()
		},
		"restart the voters": func(w *testCluster, _ *testNode) {
			for _, n := range w.list()[:3] {
				n.kill()
				n.disk = n.disk.Kill()
				n.start()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, survivor := emptiedVoters(t)
			survivor.start()
			w.runFor(10 * time.Second)
			if w.nodes[1].createsTopic("new") {
				t.Fatal("the new quorum accepts writes")
			}
			survivor.kill()
			giveUp(w, survivor)
			w.ready()
			w.nodes[1].create("new", 1)
			w.produce("new", 0)
		})
	}
}
