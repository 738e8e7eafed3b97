package console

import (
	"context"
	"errors"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/serde"
)

// newDecodeFunc returns the decoder for the records of one call, or nil if no schema was ever registered. A caller that
// may read a record may see it decoded, without a permission on its subject.
func newDecodeFunc(r *request) decodeFunc {
	if _, ok := r.image.Topic(metadata.Schemas); !ok {
		return nil
	}
	ctx, codec := r.ctx, r.cfg.Schemas.Codec()
	return func(data, header []byte, notation schema.Notation) *decoded {
		lookupCtx, cancel := context.WithTimeout(ctx, nodeTimeout)
		defer cancel()
		result, err := codec.In(notation).Decode(lookupCtx, data, header, maxDecodedBytes)
		if errors.Is(err, serde.ErrNoSchema) {
			return nil
		}
		if err != nil && !serde.IsRecordError(err) && ctx.Err() == nil {
			r.warn("some records are not decoded, and match no filter on their fields: %v", err)
			// The registry has failed. lookupCtx is cancelled on return, so with it as their parent context the
			// remaining records use only cached schemas, and do not wait.
			ctx = lookupCtx
		}
		return &decoded{result, err}
	}
}
