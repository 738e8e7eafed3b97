package wire

// Version 6 of InitProducerId adds two-phase commit (KIP-939). It is unstable in Kafka 4.4, so pawl does not advertise
// it and kmsg lacks its fields. A client that sends it anyway is served as by a Kafka with two-phase commit disabled.

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func isTwoPhaseInit(key, version int16) bool {
	return key == kmsg.InitProducerID.Int16() && version == 6
}

// decodeTwoPhaseInit completes Decode for that version. r is positioned at the client id.
func decodeTwoPhaseInit(r *frameReader, version int16, req Request) (Request, *Response, error) {
	clientID := r.nullableString()
	r.skipTags()
	body := &kmsg.InitProducerIDRequest{
		Version: version, TransactionalID: r.CompactNullableString(), TransactionTimeoutMillis: r.Int32(),
		ProducerID: r.Int64(), ProducerEpoch: r.Int16(),
	}
	twoPhase, keepPrepared := r.Bool(), r.Bool()
	r.skipTags()
	switch {
	case !r.Ok():
		return req, nil, fmt.Errorf("%w: InitProducerId version %d", ErrMalformed, version)
	case twoPhase:
		return req, &Response{Body: ErrorResponse(body, ErrTransactionalIDAuthorization)}, nil
	case keepPrepared:
		return req, &Response{Body: ErrorResponse(body, ErrUnsupportedVersion)}, nil
	}
	req.ClientID, req.Body = clientID, body
	return req, nil, nil
}

// withoutPreparedTxn adds the producer id and epoch of no prepared transaction to an encoded response without tags.
func withoutPreparedTxn(resp []byte) []byte {
	return slices.Insert(resp, len(resp)-1, kbin.AppendInt16(kbin.AppendInt64(nil, -1), -1)...)
}
