package kafka

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/internal/assert"
)

// ResponseCoveragePoint returns the name under which a run records that an API has returned an error code. Such
// coverage points show which errors the simulation reaches.
func ResponseCoveragePoint(api kmsg.Key, code int16) string {
	return "response: " + api.Name() + " " + CodeName(code)
}

// expectedErrors lists the errors that the Java consumer handles. Any other is fatal to it, even a
// retriable one.
//
// Source: FetchCollector, AbstractCoordinator, ConsumerCoordinator and, of Kafka 4,
// AbstractHeartbeatRequestManager.
var expectedErrors = map[kmsg.Key][]*kerr.Error{
	kmsg.Fetch: {kerr.OffsetOutOfRange, kerr.UnknownTopicOrPartition, kerr.NotLeaderForPartition, kerr.ReplicaNotAvailable,
		kerr.KafkaStorageError, kerr.FetchSessionIDNotFound, kerr.InvalidFetchSessionEpoch, kerr.FencedLeaderEpoch,
		kerr.UnknownLeaderEpoch, kerr.OffsetNotAvailable, kerr.UnknownTopicID, kerr.InconsistentTopicID, kerr.FetchSessionTopicIDError},
	kmsg.JoinGroup: {kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator, kerr.InconsistentGroupProtocol,
		kerr.UnknownMemberID, kerr.RebalanceInProgress, kerr.MemberIDRequired, kerr.FencedInstanceID},
	kmsg.SyncGroup: {kerr.CoordinatorNotAvailable, kerr.NotCoordinator, kerr.IllegalGeneration, kerr.UnknownMemberID,
		kerr.RebalanceInProgress, kerr.FencedInstanceID},
	kmsg.Heartbeat: {kerr.CoordinatorNotAvailable, kerr.NotCoordinator, kerr.IllegalGeneration, kerr.UnknownMemberID,
		kerr.RebalanceInProgress, kerr.FencedInstanceID},
	kmsg.OffsetFetch: {kerr.CoordinatorLoadInProgress, kerr.NotCoordinator, kerr.UnknownMemberID, kerr.StaleMemberEpoch,
		kerr.UnknownTopicID, kerr.UnstableOffsetCommit},
	kmsg.ConsumerGroupHeartbeat: {kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator, kerr.UnknownMemberID,
		kerr.FencedMemberEpoch, kerr.UnreleasedInstanceID, kerr.FencedInstanceID, kerr.GroupIDNotFound}, // the last only for a member that leaves
	// In these two, UNSUPPORTED_VERSION is the response below the feature level. Source: ShareFetchCollector and
	// ShareHeartbeatRequestManager.
	kmsg.ShareFetch: {kerr.NotLeaderForPartition, kerr.ReplicaNotAvailable, kerr.KafkaStorageError, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch,
		kerr.OffsetNotAvailable, kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.InconsistentTopicID, kerr.CorruptMessage,
		kerr.ShareSessionNotFound, kerr.InvalidShareSessionEpoch, kerr.ShareSessionLimitReached, kerr.UnsupportedVersion},
	kmsg.ShareGroupHeartbeat: {kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator, kerr.UnknownMemberID,
		kerr.FencedMemberEpoch, kerr.GroupIDNotFound, kerr.UnsupportedVersion},
}

// checkResponse checks a response against its request, and records a coverage point for each error code in
// it. UNKNOWN_SERVER_ERROR and authorization errors are always violations. For an API that has an entry in
// expectedErrors, so is any code that the entry lacks.
func (s *Session) checkResponse(p *pendingRequest, resp kmsg.Response) {
	switch r := resp.(type) {
	case *kmsg.FetchResponse:
		s.checkFetch(p, p.req.(*kmsg.FetchRequest), r)
	case *kmsg.ListOffsetsResponse:
		s.checkListOffsets(p, p.req.(*kmsg.ListOffsetsRequest), r)
	case *kmsg.OffsetForLeaderEpochResponse:
		s.checkOffsetForLeaderEpoch(p, p.req.(*kmsg.OffsetForLeaderEpochRequest), r)
	default:
		s.checkResourceNames(p.req, resp)
	}
	api := kmsg.Key(resp.Key())
	forEachErrorCode(reflect.ValueOf(resp).Elem(), func(code int16) {
		allowed, restricted := expectedErrors[api]
		isAllowed := !restricted || slices.ContainsFunc(allowed, func(e *kerr.Error) bool { return e.Code == code })
		if code == CodeUnknownServer || IsDenial(code) || !isAllowed {
			s.violate(api.Name() + ": " + CodeName(code))
		}
		assert.Reached(ResponseCoveragePoint(api, code))
	})
}

// ErrorCodes returns the non-zero error codes of a response, in order.
func ErrorCodes(resp kmsg.Response) (codes []int16) {
	forEachErrorCode(reflect.ValueOf(resp).Elem(), func(code int16) { codes = append(codes, code) })
	return codes
}

// CodeNoResponse stands for a missing response. Kafka's own codes start at -1.
const CodeNoResponse = -2

// ErrorCode returns the first error code in a response, 0 if it has none, or CodeNoResponse if resp is nil.
func ErrorCode(resp kmsg.Response) int16 {
	if resp == nil {
		return CodeNoResponse
	}
	return cmp.Or(ErrorCodes(resp)...)
}

// forEachErrorCode calls f for every ErrorCode that is not zero, however deep.
func forEachErrorCode(v reflect.Value, f func(code int16)) {
	t := v.Type()
	for i := range t.NumField() {
		field := v.Field(i)
		switch field.Kind() {
		case reflect.Int16:
			if field.Int() != 0 && t.Field(i).Name == "ErrorCode" {
				f(int16(field.Int()))
			}
		case reflect.Slice:
			if field.Type().Elem().Kind() != reflect.Struct {
				continue
			}
			for j := range field.Len() {
				forEachErrorCode(field.Index(j), f)
			}
		}
	}
}
