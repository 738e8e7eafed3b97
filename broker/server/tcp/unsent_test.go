package tcp

import (
	"bytes"
	"crypto/rand"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/sys/memory"
	"github.com/pawlbroker/pawl/internal/sys/remedy"
	"github.com/pawlbroker/pawl/storage"
)

// openLimited serves a Fetch with regions, under a limit that leaves no large copy buffer.
func openLimited(t *testing.T, regions ...storage.Region) *door {
	memory.SetLimit(1 << 20)
	t.Cleanup(func() { memory.SetLimit(0) })
	return open(t, DefaultConfig(), func(env broker.Env, ev broker.Event) {
		r, _ := ev.(broker.Request)
		switch r.Body.(type) {
		case *kmsg.FetchRequest:
			topic := wire.FetchTopic{Topic: "t"}
			for _, region := range regions {
				topic.Partitions = append(topic.Partitions, wire.FetchPartition{Records: region})
			}
			env.Network.Reply(r.Caller, wire.Response{Body: &wire.FetchResponse{Version: 11, Topics: []wire.FetchTopic{topic}}})
		case *kmsg.MetadataRequest:
			env.Network.Reply(r.Caller, wire.Response{Body: &kmsg.MetadataResponse{Topics: make([]kmsg.MetadataResponseTopic, minListingEntries)}})
		}
	})
}

func regionOf(data []byte) storage.Region {
	return storage.Region{Len: int64(len(data))}.InMemory(data)
}

func TestStalledClientGivesUpItsChunk(t *testing.T) {
	d := openLimited(t, regionOf(make([]byte, 16<<20)))
	reading, stalled := d.dial(), d.dial()
	reading.send(framed(1, fetchRequest()))
	reading.receive()
	for d.taken() > 0 { // until its response is released
		time.Sleep(time.Millisecond)
	}
	closes := remedy.ResponseMemory.Load()
	stalled.send(bytes.Repeat(framed(1, fetchRequest()), 2))
	for !d.log.has("unread responses hold memory") { // until the node has given both responses
		memory.UnsentChunks.Admit(nil)
		time.Sleep(time.Millisecond)
	}
	if got := remedy.ResponseMemory.Load() - closes; got != 1 {
		t.Errorf("%d closes were counted", got)
	}
	reading.send(framed(2, fetchRequest()))
	reading.receive()
}

func TestPipelinedListingsDoNotWaitForThemselves(t *testing.T) {
	const count = 10 * maxListings
	c := openLimited(t).dial()
	c.send(bytes.Repeat(framed(1, metadataRequest()), count))
	for range count {
		c.receive()
	}
}

func TestResponseIsWholeWithoutACopyBuffer(t *testing.T) {
	data := make([]byte, minSendfileBytes-1)
	rand.Read(data)
	c := openLimited(t, regionOf(data), regionOf(data), regionOf(data)).dial()
	c.send(framed(1, fetchRequest()))
	if _, body := c.receive(); bytes.Count(body, data) != 3 {
		t.Errorf("the response has %d of 3 regions", bytes.Count(body, data))
	}
}
