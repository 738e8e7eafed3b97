package httpproxy

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/broker/wire/transport"
)

// Confluent's error codes. The first three digits are the HTTP status.
const (
	codeBadRequest         = 40002
	codeDenied             = 40301
	codeTopicNotFound      = 40401
	codePartitionNotFound  = 40402
	codeConsumerNotFound   = 40403
	codeFormatMismatch     = 40601
	codeConsumerExists     = 40902
	codeIllegalState       = 40903
	codeKeySchemaMissing   = 42201
	codeValueSchemaMissing = 42202
	codeConversion         = 42203
	codeInvalidConfig      = 42204
	codeInvalidSchema      = 42205
	codeInvalidPayload     = 42206
	codeTooManyRequests    = 42901
	codeKafka              = 50002
	codeKafkaRetriable     = 50003
)

// withCode gives the error of a Kafka request one of the codes above. It returns an error that already has an HTTP
// status unchanged.
func withCode(err error) error {
	if access.HasStatus(err) {
		return err
	}
	code := codeKafka
	switch {
	case isAny(err, kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed):
		code = codeDenied
	case isAny(err, kerr.OffsetOutOfRange, kerr.InvalidTopicException, kerr.InvalidGroupID, kerr.OffsetMetadataTooLarge,
		kerr.InvalidRecord, kerr.MessageTooLarge, kerr.RecordListTooLarge):
		code = codeBadRequest
	case isTransient(err):
		code = codeKafkaRetriable
	}
	return access.CodedErrorf(code, "%v", err)
}

// errUnreadable is wrapped by the error for a batch that no retry can read.
var errUnreadable = errors.New("cannot be read")

// isTransient reports whether a retry can succeed. An error without a Kafka error code is taken for a transient failure
// of the network, unless it has an HTTP status, a node has rejected the connection, or a batch is unreadable.
func isTransient(err error) bool {
	if kafkaErr, ok := errors.AsType[*kerr.Error](err); ok {
		return kafkaErr.Retriable || isAny(err, kerr.RebalanceInProgress, kerr.IllegalGeneration)
	}
	return !access.HasStatus(err) && !isAny(err, transport.ErrHandshake, errUnreadable)
}

func isAny(err error, targets ...error) bool {
	for _, target := range targets {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}

const (
	retryBackoff = 50 * time.Millisecond
	retryTimeout = 10 * time.Second
)

// retry calls attempt until its error is not transient, for at most retryTimeout.
func retry(ctx context.Context, attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, retryTimeout)
	defer cancel()
	return franz.Retry(ctx, isTransient, func() error { return attempt(ctx) })
}

func tooLarge(format string, args ...any) error {
	return access.Errorf(http.StatusRequestEntityTooLarge, format, args...)
}
