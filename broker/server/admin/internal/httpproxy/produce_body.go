package httpproxy

import (
	"bytes"
	"encoding/json"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
	"github.com/pawlbroker/pawl/broker/server/admin/web/buffers"
)

// The limits of one produce request.
const (
	maxProduceBodyBytes = 8 << 20
	maxProduceRecords   = 10_000
)

const anyPartition = -1

type produceBody struct {
	KeySchema     *string         `json:"key_schema"`
	KeySchemaID   *schema.ID      `json:"key_schema_id"`
	ValueSchema   *string         `json:"value_schema"`
	ValueSchemaID *schema.ID      `json:"value_schema_id"`
	Records       json.RawMessage `json:"records"`

	records []produceRecord
}

// produceRecord is an element of records. Key and Value are nil if they are null or absent.
type produceRecord struct {
	Key       *json.RawMessage `json:"key"`
	Value     *json.RawMessage `json:"value"`
	Partition *int32           `json:"partition"`

	err error // why the element is malformed
}

// parseProduceBody fails if the body as a whole is invalid, but not for a malformed element of records.
func parseProduceBody(text []byte) (*produceBody, error) {
	body := &produceBody{}
	if err := decodeJSON(text, body); err != nil {
		return nil, err
	}
	// The elements are decoded one by one, so that too many are rejected before they take memory.
	elements := json.NewDecoder(bytes.NewReader(body.Records))
	if start, _ := elements.Token(); start != json.Delim('[') || !elements.More() {
		return nil, invalidPayload(`want "records" with an array of at least one record`)
	}
	for elements.More() {
		if len(body.records) == maxProduceRecords {
			return nil, tooLarge("the body has more than %d records", maxProduceRecords)
		}
		var element json.RawMessage
		if err := elements.Decode(&element); err != nil {
			return nil, invalidPayload("records: %v", err)
		}
		body.records = append(body.records, parseProduceRecord(element))
	}
	return body, nil
}

func parseProduceRecord(element json.RawMessage) (r produceRecord) {
	if string(element) == "null" {
		return produceRecord{err: invalidPayload("got null, want an object")}
	}
	if err := decodeJSON(element, &r); err != nil {
		return produceRecord{err: err}
	}
	if r.Partition != nil && *r.Partition < 0 {
		return produceRecord{err: invalidPayload("partition is %d, want 0 or more", *r.Partition)}
	}
	return r
}

// encode converts an element to a Kafka record. partition is the one in the URL, or anyPartition.
func (r produceRecord) encode(topic string, partition int32, key, value encoder) (*kgo.Record, error) {
	if r.err != nil {
		return nil, r.err
	}
	if r.Partition != nil {
		if partition != anyPartition && partition != *r.Partition {
			return nil, invalidPayload("partition is %d, but the URL names partition %d", *r.Partition, partition)
		}
		partition = *r.Partition
	}
	record := &kgo.Record{Topic: topic, Partition: partition}
	var err error
	if r.Key != nil {
		if record.Key, err = key(*r.Key); err != nil {
			return nil, conversionError("key", err)
		}
	}
	if r.Value != nil {
		if record.Value, err = value(*r.Value); err != nil {
			return nil, conversionError("value", err)
		}
	}
	return record, nil
}

// conversionError blames a key or value for an encoder's error, unless the node is busy.
func conversionError(part string, err error) error {
	if errors.Is(err, buffers.ErrBusy) {
		return err
	}
	return access.CodedErrorf(codeConversion, "%s: %.1000v", part, err)
}
