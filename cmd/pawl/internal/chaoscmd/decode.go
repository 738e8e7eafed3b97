package chaoscmd

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/registry/schema/serde"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/recordcodec"
	"github.com/pawlbroker/pawl/workloads/chaos/compare"
)

// decoder converts the keys and values that name a schema in a run's registry to JSON. It is safe for concurrent use.
// A nil decoder knows no schema.
type decoder struct {
	ctx   context.Context // ends when the registry stops
	codec *serde.Codec

	mu sync.Mutex
	// schemas never expire, unlike the codec's, because a result is explained after the registry has stopped.
	schemas map[serde.Ref]*serde.Registered
	failure error // of the registry
}

func splitPart(r *kgo.Record, part serde.Part) (serde.Ref, []byte, error) {
	return serde.Split(*recordcodec.Data(r, part), recordcodec.SchemaHeader(r, part))
}

// decode returns a part of r. The error wraps serde.ErrNoSchema if the part names no schema.
func (d *decoder) decode(r *kgo.Record, part serde.Part) (serde.Decoded, error) {
	ref, payload, err := splitPart(r, part)
	if d == nil || err != nil {
		return serde.Decoded{}, serde.ErrNoSchema
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.schemas[ref] == nil {
		registered, err := d.codec.Lookup(d.ctx, ref)
		if err != nil {
			if !serde.IsRecordError(err) {
				d.failure = fmt.Errorf("decode a record of %s: %w", r.Topic, err)
			}
			return serde.Decoded{}, err
		}
		d.schemas[ref] = registered
	}
	return d.schemas[ref].Decode(context.Background(), payload, recordcodec.MaxDecodedBytes)
}

// err returns an error if a record was not decoded through no fault of its own, which voids any comparison.
func (d *decoder) err() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.failure
}

// json returns a part of r, or nil if it cannot be decoded.
func (d *decoder) json(r *kgo.Record, part serde.Part) json.RawMessage {
	decoded, err := d.decode(r, part)
	if err != nil {
		return nil
	}
	return decoded.JSON
}

// text returns a part of r as JSON, a mere string without its quotes, and a part that cannot be decoded as it is.
func (d *decoder) text(r *kgo.Record, part serde.Part) []byte {
	decoded := d.json(r, part)
	if len(decoded) == 0 {
		return *recordcodec.Data(r, part)
	}
	var unquoted string
	if decoded[0] == '"' && json.Unmarshal(decoded, &unquoted) == nil {
		return []byte(unquoted)
	}
	return decoded
}

// byKeyAndValue is compare.ByKeyAndValue with readable parts.
func (d *decoder) byKeyAndValue(r *kgo.Record) compare.Record {
	return compare.Record{Key: string(d.text(r, serde.Key)), Value: string(d.text(r, serde.Value))}
}
