package chaoscmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/serde"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/recordcodec"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/registryclient"
)

// This file prepares the input with the schemas that --setup has registered.

// connectRegistry sets the decoder, which can fetch schemas until ctx ends. Its requests go to the direct endpoint,
// where they are neither counted as the program's nor failed by a fault.
func (r *run) connectRegistry(ctx context.Context) error {
	client, err := registryclient.New(registryclient.Config{Addresses: r.direct.RegistryURL, Timeout: r.timeout})
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, client.Close)
	codec := recordcodec.NewCodec(client)
	r.decoder = &decoder{ctx: ctx, codec: codec, schemas: map[serde.Ref]*serde.Registered{}}
	return nil
}

// prepareInput sets the encoders, and rejects input that does not fit its schema or, once encoded, --match.
func (r *run) prepareInput(ctx context.Context) error {
	r.encoders = map[string]recordcodec.Encoder{}
	for _, topic := range r.inputs {
		encoder, err := r.encoding.NewEncoder(ctx, r.decoder.codec, topic)
		if errors.Is(err, schema.ErrNotFound) {
			return fmt.Errorf("%w; each run has a new registry, so register schemas in --setup", err)
		}
		if err != nil {
			return err
		}
		r.encoders[topic] = encoder
		if r.file == "" {
			if err := encoder.Encode(generate(0)); err != nil {
				return fmt.Errorf("the generated value %s does not fit the schema for %s, so give --file: %w", generate(0).Value, topic, err)
			}
		}
	}
	check := r.recordChecker()
	for position, place := range r.places {
		record, err := r.encodedRecord(position)
		if err != nil {
			return fmt.Errorf("%s: %w", place, err)
		}
		if err := check(record, place); err != nil {
			return err
		}
	}
	return nil
}

// encodedRecord returns the record at a position of the input, as it is produced.
func (r *run) encodedRecord(position int) (*kgo.Record, error) {
	record := r.record(position)
	return record, r.encoders[record.Topic].Encode(record)
}
