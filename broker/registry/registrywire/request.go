package registrywire

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// tag is the tagged field (KIP-482) that turns a DescribeCluster request into a Request, and that carries the Response.
const tag = 10120

// resetTag, on a DeleteTopics request, allows it to delete the registry's topic.
const resetTag = 10121

// userTag carries Request.User, beside the encoded request so that older coordinators ignore it.
const userTag = 10122

// Op is the kind of a Request. The comment of each operation names the fields of the Request that it reads, and the
// fields of the Response that it fills.
//
// A version is live unless it is soft-deleted. A schema is retired once its last version is permanently deleted, and
// then only its identifiers remain.
type Op uint8

// The reads. A list operation returns one page, which continues from the cursor After, and sets More if another
// follows.
const (
	// OpSchemas returns the Schemas with the given IDs, in order. It stops and sets More when a page is full.
	OpSchemas Op = iota + 1
	// OpSchemaByGUID returns, in Schemas, the one with the lowest id that has Schema.GUID.
	OpSchemaByGUID
	// OpVersion looks up Version of Subject, and returns it in Versions and its schema in Schemas. Version may be
	// schema.LatestVersion. Any other Version also finds a soft-deleted version if Deleted is set.
	OpVersion
	// OpLookup is like OpVersion for the newest version of Subject that matches Schema.Content.
	OpLookup
	// OpSubject returns the State of Subject, whether or not it exists.
	OpSubject
	// OpSettings is OpSubject without the versions. Subject may be Global.
	OpSettings
	// OpListVersions lists the Versions that follow After and whose subjects begin with Subject, and returns the Digest.
	OpListVersions
	// OpListUses lists the Versions that follow After and have Schema.ID.
	OpListUses
	// OpListReferrers lists the IDs above After.ID of the live schemas that reference Subject and Version.
	OpListReferrers
	// OpListSchemas lists the Schemas above After.ID, including the retired ones.
	OpListSchemas
	// OpListSettings lists the Settings from After.Subject on, and returns the Digest.
	OpListSettings
	// OpPing returns nothing, and needs no permission. An older coordinator rejects it as an invalid request.
	OpPing
)

// The writes.
const (
	// OpRegister adds Schema, without its id, to Subject, and returns the result like OpVersion. It is rejected with
	// the code Stale unless the subject still has the Expected state and the schema's references still resolve to IDs.
	OpRegister Op = iota + 64
	// OpImport is like OpRegister without its conditions. It keeps Schema.ID, and Version unless that is 0.
	OpImport
	// OpDeleteVersion deletes Version of Subject, softly unless Permanent, and returns it in Versions.
	OpDeleteVersion
	// OpDeleteSubject is like OpDeleteVersion for all versions.
	OpDeleteSubject
	// OpSetConfig merges Config into that of Subject. An empty value removes its option. It returns the former State.
	OpSetConfig
	// OpDeleteConfig removes the configuration of Subject, and returns the former State.
	OpDeleteConfig
	// OpSetMode sets the Mode of Subject, or removes it if Mode is empty. It returns the former State. Entering the
	// mode Import needs Force if the subject, or for Global the whole registry, has live versions.
	OpSetMode
	// OpRestore adds those of Entries that are missing, whatever the mode. With ValidateOnly it only looks for conflicts.
	OpRestore
)

// IsWrite reports whether an operation may change the registry.
func (op Op) IsWrite() bool { return op >= OpRegister }

// Request is a request to the registry. Any node accepts it, and forwards it to the coordinator.
type Request struct {
	Op       Op
	Subject  string
	Version  int32
	Schema   Schema
	IDs      []schema.ID
	After    Version
	Expected SubjectState
	Config   []Option
	Mode     Mode
	Entries  Entries

	Deleted, Permanent, Force, ValidateOnly bool

	// User, if set, is the principal whose share of the registry limits a write.
	User string
}

// Response is the result of a Request.
type Response struct {
	// Rejection has the code 0 after a success.
	Rejection Error
	Entries
	IDs   []schema.ID
	State SubjectState
	More  bool
	// Digest is a hash of all versions and settings. Pages with the same digest describe the same state.
	Digest uint64
}

var (
	// ErrFeatureLevel means that the cluster has no schema registry.
	ErrFeatureLevel = errors.New("the schema registry needs a pawl cluster")
	// ErrNotExecuted is the error of a request that has not reached the coordinator. After any other retriable error
	// of Kafka's, a write may have taken effect.
	ErrNotExecuted = kerr.CoordinatorLoadInProgress
)

// Wrap returns the Kafka request that carries r. Its version is the one for requests between nodes.
func (r *Request) Wrap() kmsg.Request {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.UnknownTags.Set(tag, encode(r, (*coder).request))
	if r.User != "" {
		req.UnknownTags.Set(userTag, []byte(r.User))
	}
	return req
}

// ResetRequest returns a request to delete a topic, even if that resets the registry.
func ResetRequest(topic string) *kmsg.DeleteTopicsRequest {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TopicNames, req.Topics = []string{topic}, []kmsg.DeleteTopicsRequestTopic{{Topic: &topic}}
	req.UnknownTags.Set(resetTag, []byte{})
	return req
}

// IsReset reports whether req is from ResetRequest.
func IsReset(req *kmsg.DeleteTopicsRequest) bool {
	_, ok := payloadOf(&req.UnknownTags, resetTag)
	return ok
}

func payloadOf(tags *kmsg.Tags, wanted uint32) (payload []byte, ok bool) {
	tags.Each(func(key uint32, value []byte) {
		if key == wanted {
			payload, ok = value, true
		}
	})
	return payload, ok
}

// OpOf reports whether a Kafka request carries a Request, and returns its operation without decoding the rest.
func OpOf(req kmsg.Request) (op Op, ok bool) {
	carrier, ok := req.(*kmsg.DescribeClusterRequest)
	if !ok {
		return 0, false
	}
	payload, ok := payloadOf(&carrier.UnknownTags, tag)
	if len(payload) > 0 {
		op = Op(payload[0])
	}
	return op, ok
}

// RequestOf is the inverse of Request.Wrap.
func RequestOf(req *kmsg.DescribeClusterRequest) (Request, error) {
	payload, _ := payloadOf(&req.UnknownTags, tag)
	user, _ := payloadOf(&req.UnknownTags, userTag)
	r, err := decode(payload, (*coder).request)
	r.User = string(user)
	return r, err
}

// Wrap returns the Kafka response to req that carries r.
func (r *Response) Wrap(req kmsg.Request) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
	resp.UnknownTags.Set(tag, encode(r, (*coder).response))
	return resp
}

// ResponseOf returns the result of a wrapped Request. The error is an *Error, ErrFeatureLevel, or wraps a *kerr.Error
// or ErrMalformed.
func ResponseOf(resp kmsg.Response) (Response, error) {
	carrier, ok := resp.(*kmsg.DescribeClusterResponse)
	if !ok {
		return Response{}, ErrMalformed
	}
	payload, present := payloadOf(&carrier.UnknownTags, tag)
	switch err := kerr.TypedErrorForCode(carrier.ErrorCode); {
	case err == kerr.UnsupportedVersion, err == nil && !present: // Kafka ignores the field
		return Response{}, ErrFeatureLevel
	case err != nil && carrier.ErrorMessage != nil:
		return Response{}, &brokerError{err, *carrier.ErrorMessage}
	case err != nil:
		return Response{}, err
	}
	r, err := decode(payload, (*coder).response)
	if err == nil && r.Rejection.Code != 0 {
		return Response{}, &r.Rejection
	}
	return r, err
}

// brokerError has the broker's message in place of the general description of its code.
type brokerError struct {
	code    *kerr.Error
	message string
}

func (e *brokerError) Error() string { return fmt.Sprintf("%s: %s", e.code.Message, e.message) }
func (e *brokerError) Unwrap() error { return e.code }
