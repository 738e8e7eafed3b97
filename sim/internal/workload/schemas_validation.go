package workload

// This file is the part of the schema workload that uses a topic with schema validation. A simulated producer sends
// valid and invalid batches, and the broker must store no invalid one. Each record's key is either
// schemaclient.ValidKey or a description of the batch's defect.

import (
	"fmt"

	"github.com/pawlbroker/pawl/sim/internal/checker/schemas"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schemaclient"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

const topicNameStrategy = "io.confluent.kafka.serializers.subject.TopicNameStrategy"

// validationSettings leave keys unchecked, because the producer uses them to say whether a batch is valid.
var validationSettings = map[string]string{
	"confluent.key.schema.validation":       "false",
	"confluent.key.subject.name.strategy":   topicNameStrategy,
	"confluent.value.schema.validation":     "true",
	"confluent.value.subject.name.strategy": topicNameStrategy,
}

// enableValidation changes the settings of the existing topic, before the load.
func (w *schemaWorkload) enableValidation() {
	w.set.command(schemaclient.Validated.AlterConfigsRequest(validationSettings))
	w.set.AwaitConvergence()
}

func (w *schemaWorkload) newProducer(client *schemaclient.Client) *schemaclient.Producer {
	check := w.set.Check
	return &schemaclient.Producer{
		Client:          client,
		Acked:           func(base record.Offset, b record.Batch) { check.Acked(schemaclient.Validated.Partition(), base, b) },
		ReadsMayBeStale: check.Exempt.ExcusesStale,
	}
}

// scanValidated reads the topic, because an invalid batch must not be stored even if it was not acknowledged.
func (w *schemaWorkload) scanValidated() {
	s, p := w.set, schemaclient.Validated.Partition()
	for offset := record.Offset(0); w.mustServe(); {
		resp, err := s.request(s.LivenessWaived, kafka.LeaderOf(p), kafka.FetchRequest(p, offset, 1<<20))
		if err != nil {
			return
		}
		from := offset
		offset = w.checkStoredBatches(from, kafka.FetchedPartition(resp).RecordBatches)
		if offset == from {
			return
		}
	}
}

// checkStoredBatches checks the batches fetched at an offset, and returns the offset after them. It stops at one that
// is corrupt, or that the replication checker rejects.
func (w *schemaWorkload) checkStoredBatches(offset record.Offset, data []byte) record.Offset {
	p := schemaclient.Validated.Partition()
	for b, rest, err := record.Cut(data); err == nil; b, rest, err = record.Cut(rest) {
		if accepted := w.set.Check.Served(p, b); !accepted {
			return offset
		}
		if err := checkValidKeys(b); err != nil {
			w.violate(schemas.CheckInvalidRejected, "%s offset %d: %v", p, b.BaseOffset(), err)
		}
		w.load.Count("stored batch checked")
		offset = b.NextOffset()
	}
	return offset
}

func checkValidKeys(b record.Batch) error {
	payload, err := codec.Decompress(b.Codec(), b.Payload(), 1<<20)
	if err != nil {
		return err
	}
	return record.Walk(payload, b.Count(), func(r record.Record) error {
		if string(r.Key) != schemaclient.ValidKey {
			return fmt.Errorf("a batch is stored despite its defect: %s", r.Key)
		}
		return nil
	})
}
