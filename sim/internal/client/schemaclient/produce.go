package schemaclient

// This file produces to a topic that validates values against their schemas.

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/checker/schemas"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/keyed"
	"github.com/pawlbroker/pawl/storage/record"
)

// Validated is the topic that validates its values. No version of its subject is deleted, because brokers may
// cache versions.
var Validated = keyed.Topic{Name: "validated"}

const (
	// ValidKey is the key of each record in a valid batch. In an invalid batch, each key names the batch's defect.
	ValidKey = "valid"
	// A variant is a number that makes a schema distinct without affecting its compatibility. firstValidatedVariant is
	// above the variants of all other subjects, so that Validated shares no schema with them.
	firstValidatedVariant = 1000
)

// Producer registers schemas in the subject of Validated, and uses each at once.
type Producer struct {
	*Client
	// Acked is called for each acknowledged batch.
	Acked func(base record.Offset, batch record.Batch)
	// ReadsMayBeStale reports whether a leader may miss a registered schema.
	ReadsMayBeStale func() bool

	ids []int32 // of the schemas whose registration was acknowledged
}

// Act produces one batch, sometimes after it has registered a schema. Once it has a schema, it registers no more while
// too many registry writes have an unknown outcome, because each multiplies the work of the checker.
func (p *Producer) Act() {
	if len(p.ids) == 0 || p.Rand.IntN(3) == 0 && p.load.History.Unresolved() < maxUnresolved {
		p.produceWithNewSchema()
	} else {
		p.produceWithKnownSchema()
	}
}

// produceWithNewSchema registers a schema and uses it at once.
func (p *Producer) produceWithNewSchema() {
	// Sometimes use the next id before it exists. The leader must not cache that it was missing. The payload has only
	// one of the two fields, so the batch is invalid even if the id does exist.
	if p.Rand.IntN(2) == 0 {
		p.produce("unregistered id", encode(p.load.highestID+1, 0))
	}
	registered := p.register()
	if registered {
		p.produce(ValidKey, encode(p.ids[len(p.ids)-1], 0, 0))
	}
}

// produceWithKnownSchema sends a valid batch, or one in which a single record has a defect.
func (p *Producer) produceWithKnownSchema() {
	id := pick(p.Rand, p.ids...)
	valid := encode(id, 2, 4)
	switch p.Rand.IntN(6) {
	case 0:
		p.produce("truncated payload", valid, encode(id, 2))
	case 1:
		p.produce("no prefix", []byte("plain text"), valid)
	case 2:
		if p.load.baseID != 0 { // the id of a schema in schemas.BaseSubject, once one is known
			p.produce("schema of another subject", valid, encode(p.load.baseID, 2))
		}
	default:
		p.produce(ValidKey, valid, nil, encode(pick(p.Rand, p.ids...), 6, 8))
	}
}

// register adds a schema with two int fields, and reports whether that was acknowledged.
func (p *Producer) register() bool {
	s := schemas.Schema{Type: "int", Variant: firstValidatedVariant + len(p.ids)}
	result, err := p.Do(schemas.Operation{Kind: schemas.Register, Subject: Validated.Name + "-value", Schema: s})
	if err != nil || result.Code != 0 {
		return false
	}
	p.ids = append(p.ids, result.ID)
	return true
}

// encode returns a value in Confluent's wire format: a zero byte, the schema id and the payload.
// Each byte of the payload is one Avro int.
func encode(id int32, payload ...byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(id)), payload...)
}

// produce sends a batch once, and checks that it is accepted if key is ValidKey, and rejected otherwise.
func (p *Producer) produce(key string, values ...[]byte) {
	w, partition := p.load, Validated.Partition()
	builder := record.NewBuilder()
	for _, value := range values {
		builder.Append(w.WallClock(), []byte(key), value)
	}
	batch := builder.Build(record.Options{})
	resp, err := p.SendToLeader(partition, kafka.ProduceRequest(Validated.Partition(), batch, p.Conns.Timeout/2))
	if err != nil {
		return
	}
	w.Observe()
	got := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	accepted, rejected := got.ErrorCode == 0, got.ErrorCode == kerr.InvalidRecord.Code
	switch {
	case accepted && key != ValidKey:
		w.History.Violate(schemas.CheckInvalidRejected, "a batch is acknowledged at offset %d despite its defect: %s", got.BaseOffset, key)
	case accepted:
		p.Acked(record.Offset(got.BaseOffset), batch)
		w.Count("valid batch accepted")
	case rejected && key != ValidKey:
		w.Count("batch rejected: " + key)
	case rejected && !p.ReadsMayBeStale():
		w.History.Violate(schemas.CheckValidAccepted, "a batch with the values %x is rejected as invalid", values)
	}
}
