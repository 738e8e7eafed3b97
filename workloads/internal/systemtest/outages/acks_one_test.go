//go:build outages && linux

package outages

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestAcksOne prints the records that a producer with acks=1 loses while its leader's large packets to the other nodes
// are dropped. It is no row of TestOutages, whose writes with acks=all rightly make that leader hand over.
func TestAcksOne(t *testing.T) {
	tb := newTable(t, "fault", "system", "acknowledged", "lost")
	for _, s := range measuredSystems(t) {
		tb.comparedRow("mtu", s, func(t *testing.T) { measureAcksOne(t, s) })
	}
}

func measureAcksOne(t *testing.T, s system) {
	const faultDuration, interval = 12 * time.Second, 50 * time.Millisecond
	b := startTestbed(t, s, "")
	b.createTopic(inputTopic, b.victim)
	b.createIdleGroups()
	b.restoreLeaders()
	producer := b.newClient(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.RecordDeliveryTimeout(faultDuration),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	dropLargePackets(b)
	acknowledged := keyCounts{}
	for start := time.Now(); time.Since(start) < faultDuration; time.Sleep(interval) {
		r := &kgo.Record{Topic: inputTopic, Key: []byte(rand.Text()), Value: make([]byte, valueBytes)}
		if producer.ProduceSync(t.Context(), r).FirstErr() == nil {
			acknowledged[string(r.Key)]++
		}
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
	report("mtu", string(s), fmt.Sprint(len(acknowledged)), fmt.Sprint(lost))
}
