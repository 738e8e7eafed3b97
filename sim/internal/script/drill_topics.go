package script

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/lastcopy"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/record"
)

// The topics of every drill. Each has one partition and unlimited retention.
const (
	plain     = "plain"
	compacted = "compacted"
	tiered    = "tiered"
)

// tailAge is a local retention that lets a cold backup have records that are uploaded right after it.
const tailAge = 3 * time.Second

type drillTopic struct {
	name          string
	transactional bool
	aborted       []lastcopy.ID
}

func createTopics(d *drill) {
	d.addTopic(plain, pick[int16](d.rng, 2, 3), map[string]string{})
	d.addTopic(compacted, 3, map[string]string{"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0"})
	d.addTopic(tiered, 3, map[string]string{
		"remote.storage.enable": "true",
		"local.retention.bytes": pick(d.rng, "0", "400", "-2"),
		"local.retention.ms":    pick(d.rng, "-2", fmt.Sprint(tailAge.Milliseconds())),
	})
	d.command(anyNode, &kmsg.FindCoordinatorRequest{CoordinatorType: kafka.TransactionCoordinator, CoordinatorKeys: []string{plain}})
}

func (d *drill) addTopic(name string, replicas int16, configs map[string]string) {
	configs["segment.bytes"] = pick(d.rng, "200", "400")
	t := kafka.NewTopic{Name: name, Partitions: 1, Replication: min(replicas, int16(len(d.Machines))), Configs: configs}
	d.command(anyNode, t.Request())
	d.topics = append(d.topics, &drillTopic{name: name, transactional: d.rng.IntN(3) == 0})
}

// produce writes a few segments to each topic that accepts them, and leaves time for their upload.
func (d *drill) produce() {
	for _, t := range d.topics {
		ids := d.write(d.site, t)
		for _, id := range ids {
			d.checker.Acknowledged(id)
			d.run.Count("drill: record acknowledged")
		}
		d.Kernel.Trace.Line("admin", fmt.Sprint("produced to ", t.name, ": ", ids))
	}
	d.RunFor(3 * taskInterval)
}

// write produces records until one fails, and returns those that are acknowledged and, in a transaction, committed.
func (d *drill) write(s *site, t *drillTopic) (acknowledged []lastcopy.ID) {
	options := record.Options{Transactional: t.transactional}
	if t.transactional {
		resp, err := s.send(metadata.TransactionState,
			&kmsg.InitProducerIDRequest{TransactionalID: &t.name, TransactionTimeoutMillis: 2000, ProducerID: -1, ProducerEpoch: -1})
		if err != nil {
			return nil
		}
		granted := resp.(*kmsg.InitProducerIDResponse)
		options.Producer = &record.Producer{ID: record.ProducerID(granted.ProducerID), Epoch: record.ProducerEpoch(granted.ProducerEpoch)}
	}
	numbers := d.rng.Perm(30)[:3+d.rng.IntN(10)]
	if d.oneRecord {
		numbers = numbers[:1]
	}
	for _, number := range numbers {
		key := ""
		if t.name == compacted {
			key = fmt.Sprint(number)
		}
		id := d.checker.Add(t.name, key)
		batch := record.NewBuilder().Append(s.Clocks.Now(), []byte(key), id.Value()).Build(options)
		req := kafka.ProduceRequest(history.Partition{Topic: t.name}, batch, retryFor)
		if t.transactional {
			req.TransactionID = &t.name
			options.Producer.BaseSequence++
		}
		if _, err := s.send(t.name, req); err != nil {
			if d.recovered && errors.Is(err, kerr.InvalidProducerEpoch) {
				d.Check.Violate(checkAdvice, "topic %s fences a new producer", t.name)
			}
			break
		}
		acknowledged = append(acknowledged, id)
	}
	if p := options.Producer; p != nil {
		end := &kmsg.EndTxnRequest{TransactionalID: t.name, ProducerID: int64(p.ID), ProducerEpoch: int16(p.Epoch), Commit: d.rng.IntN(5) > 0}
		if !end.Commit {
			t.aborted = append(t.aborted, acknowledged...)
		}
		if d.backUpOpen && t.name == tiered && s.createBackup(d.backups) == nil {
			d.note("a backup has an open transaction")
		}
		if _, err := s.send(metadata.TransactionState, end); err != nil || !end.Commit {
			return nil
		}
	}
	return acknowledged
}
