package main

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/extension"
	"github.com/pawlbroker/pawl/storage/record"
)

const retryBackoff = 50 * time.Millisecond

var paid = extension.Metric{Name: "paid", Unit: "payments", Description: "Payments that were acknowledged."}

// payments returns a workload whose clients write one record per payment, and retry until it is
// acknowledged. Without idempotence, a retry after a lost acknowledgement stores the payment twice.
func payments(name string, idempotent bool) extension.Workload {
	return extension.Workload{
		Name:    name,
		OptIn:   true, // --workload all leaves it out
		Clients: 2,
		Topics:  map[string]int32{name: 1},
		New: func() extension.WorkloadFuncs {
			l := &ledger{topic: name, idempotent: idempotent, producers: map[int]*record.Producer{}}
			return extension.WorkloadFuncs{Turn: l.pay, Verify: l.verify}
		},
	}
}

// ledger is the state of the workload in one run.
type ledger struct {
	topic      string
	idempotent bool
	producers  map[int]*record.Producer // by client; empty without idempotence
	paid       int64
}

// pay makes one payment. The simulator calls it repeatedly for each client, and calls verify once at the end.
func (l *ledger) pay(c *extension.Client) {
	if l.idempotent && l.producers[c.ID] == nil {
		l.producers[c.ID] = newProducer(c)
	}
	producer := l.producers[c.ID]
	batch := record.NewBuilder().Append(record.NoTimestamp, nil, []byte("pay 10")).Build(record.Options{Producer: producer})

	req := kmsg.NewPtrProduceRequest()
	req.Acks = -1
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: l.topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
	for {
		resp, err := c.SendToLeader(l.topic, 0, req)
		if err == nil && resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode == 0 {
			break
		}
		c.Sleep(retryBackoff)
	}
	l.paid++
	if producer != nil {
		producer.BaseSequence++
	}
}

func newProducer(c *extension.Client) *record.Producer {
	for {
		resp, _ := c.Send(kmsg.NewPtrInitProducerIDRequest())
		if r, ok := resp.(*kmsg.InitProducerIDResponse); ok && r.ErrorCode == 0 {
			return &record.Producer{ID: record.ProducerID(r.ProducerID), Epoch: record.ProducerEpoch(r.ProducerEpoch)}
		}
		c.Sleep(retryBackoff)
	}
}

// verify reports the number of payments, and requires the topic to hold one record for each.
func (l *ledger) verify(c *extension.Client) {
	c.Report(paid, float64(l.paid))
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Timestamp = -1 // the end of the log
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: l.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{partition}}}
	for {
		resp, _ := c.SendToLeader(l.topic, 0, req)
		if r, ok := resp.(*kmsg.ListOffsetsResponse); ok && r.Topics[0].Partitions[0].ErrorCode == 0 {
			if stored := r.Topics[0].Partitions[0].Offset; stored != l.paid {
				c.Failf("a payment is not stored exactly once: %d paid, %d stored", l.paid, stored)
			}
			return
		}
		c.Sleep(retryBackoff)
	}
}
