//go:build outages && linux

package outages

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestAcksOne prints the records that a producer with acks=1 loses while its leader's large packets to the other nodes
// are dropped and a write with acks=all waits. The leader then keeps its leaderships, so health must name the links.
func TestAcksOne(t *testing.T) {
	tb := newTable(t, "fault", "system", "acknowledged", "lost", "cause named")
	for _, s := range measuredSystems(t) {
		tb.comparedRow("mtu", s, func(t *testing.T) { measureAcksOne(t, s) })
	}
}

func measureAcksOne(t *testing.T, s system) {
	const faultDuration, interval = 12 * time.Second, 50 * time.Millisecond
	const waitingTopic = "waiting"
	b := startTestbed(t, s, "")
	b.createTopic(inputTopic, b.victim)
	b.createTopic(waitingTopic, b.victim)
	b.createIdleGroups()
	b.restoreLeaders()
	producer := b.newClient(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.RecordDeliveryTimeout(faultDuration),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	waiting := b.newClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	must(t, waiting.ProduceSync(t.Context(), &kgo.Record{Topic: waitingTopic}).FirstErr())
	dropLargePackets(b)
	waiting.Produce(t.Context(), &kgo.Record{Topic: waitingTopic, Value: make([]byte, valueBytes)}, nil)
	var diagnosis diagnosis
	var watcher sync.WaitGroup
	ctx, cancel := context.WithTimeout(t.Context(), 2*healthPatience)
	defer cancel()
	if s != kafka {
		watcher.Go(func() { diagnosis.watch(ctx, b, time.Now(), `MTU|but not each other`) })
	}
	acknowledged := keyCounts{}
	for start := time.Now(); time.Since(start) < faultDuration; time.Sleep(interval) {
		r := &kgo.Record{Topic: inputTopic, Key: []byte(rand.Text()), Value: make([]byte, valueBytes)}
		if producer.ProduceSync(t.Context(), r).FirstErr() == nil {
			acknowledged[string(r.Key)]++
		}
	}
	watcher.Wait()
	if s != kafka && !diagnosis.named.reached() {
		t.Error("health has named no broken link")
	}
	healNetwork(t)
	if len(acknowledged) == 0 {
		t.Fatal("no record was acknowledged")
	}
	// Once a later record is readable, so are all that have survived.
	last := &kgo.Record{Topic: inputTopic, Key: []byte("last")}
	must(t, producer.ProduceSync(t.Context(), last).FirstErr())
	var stored keyCounts
	b.await(func(context.Context) error {
		if stored = b.read(inputTopic); stored[string(last.Key)] == 0 {
			return errors.New("the last record is not committed")
		}
		return nil
	})
	lost := acknowledged.missingFrom(stored)
	c := costs{}
	c.add("lost records", float64(lost), 0)
	c.report(t)
	report("mtu", string(s), fmt.Sprint(len(acknowledged)), fmt.Sprint(lost), diagnosis.named.String())
}
