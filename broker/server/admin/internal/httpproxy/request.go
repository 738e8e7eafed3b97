package httpproxy

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry/schema/jsontext"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
	"github.com/pawlbroker/pawl/broker/server/admin/web/buffers"
)

// maxControlBodyBytes bounds the bodies that have no records.
const maxControlBodyBytes = 256 << 10

// request is one call of an endpoint.
type request struct {
	*Proxy
	ctx    context.Context
	http   *http.Request
	w      http.ResponseWriter
	caller access.Caller
	hold   *buffers.Hold // until the response has been written
}

// readBody returns a body of at most maxBytes. It also reserves the memory for the body's decoded form.
func (r *request) readBody(maxBytes int) ([]byte, error) {
	const copies = 4 // the body, its parsed fields, the records and their batches
	body, err := r.hold.ReadBody(r.http, maxBytes, copies)
	if err != nil {
		return nil, err
	}
	if body, err = access.DecodeText(body); err != nil {
		return nil, access.Errorf(http.StatusBadRequest, "read the body: %v", err)
	}
	return body, nil
}

// decodeBody decodes a body without records into v. An empty body leaves v unchanged.
func (r *request) decodeBody(v any) error {
	body, err := r.readBody(maxControlBodyBytes)
	if err != nil || len(bytes.TrimSpace(body)) == 0 {
		return err
	}
	if err := r.hold.Grow(jsontext.Count(body).TreeBytes()); err != nil {
		return err
	}
	return decodeJSON(body, v)
}

// decodeJSON is json.Unmarshal, except that it rejects unknown fields and that its errors have codes.
func decodeJSON(text []byte, v any) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(v)
	_, isSyntax := errors.AsType[*json.SyntaxError](err)
	typeErr, isType := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case isSyntax || isAny(err, io.EOF, io.ErrUnexpectedEOF):
		return access.Errorf(http.StatusBadRequest, "the body is not JSON: %v", err)
	case isType && typeErr.Field == "":
		return invalidPayload("got a JSON %.100s, want an object", typeErr.Value)
	case isType:
		return invalidPayload("%s cannot be a JSON %.100s", typeErr.Field, typeErr.Value)
	case err != nil:
		return invalidPayload("%.300v", err)
	case len(bytes.TrimSpace(text[decoder.InputOffset():])) > 0:
		return access.Errorf(http.StatusBadRequest, "the body has text after its JSON value")
	}
	return nil
}

func invalidPayload(format string, args ...any) error {
	return access.CodedErrorf(codeInvalidPayload, format, args...)
}

// intParam returns a query parameter from minimum to maximum, or fallback if it is absent.
func (r *request) intParam(name string, fallback, minimum, maximum int64) (int64, error) {
	query := r.http.URL.Query()
	if !query.Has(name) {
		return fallback, nil
	}
	n, err := strconv.ParseInt(query.Get(name), 10, 64)
	if err != nil || n < minimum || n > maximum {
		return 0, access.Errorf(http.StatusBadRequest, "%s is %.100q; want %d to %d", name, query.Get(name), minimum, maximum)
	}
	return n, nil
}

// image returns the node's current metadata.
func (p *Proxy) image() metadata.Image {
	image, _ := p.node.Metadata()
	return image
}

// topic returns a topic on which the caller may perform op. The permission is checked first, so that the
// error does not reveal whether the topic exists.
func (r *request) topic(name string, op kmsg.ACLOperation) (*metadata.Topic, error) {
	if err := r.caller.Require(op, kmsg.ACLResourceTypeTopic, name); err != nil {
		return nil, err
	}
	topic, ok := r.image().Topic(name)
	if !ok {
		return nil, topicNotFound(name)
	}
	return topic, nil
}

func topicNotFound(name string) error {
	return access.CodedErrorf(codeTopicNotFound, "topic %.300q does not exist", name)
}

// partition is like topic, for a partition.
func (r *request) partition(tp topicPartition, op kmsg.ACLOperation) (*metadata.Partition, error) {
	topic, err := r.topic(tp.Topic, op)
	if err != nil {
		return nil, err
	}
	partition, ok := r.image().Partition(topic.ID, tp.Partition)
	if !ok {
		return nil, partitionNotFound(topic, tp.Partition)
	}
	return partition, nil
}

func partitionNotFound(topic *metadata.Topic, index int32) error {
	return access.CodedErrorf(codePartitionNotFound, "topic %s has no partition %d; it has 0 to %d", topic.Name, index, topic.Partitions-1)
}

// pathPartition returns the partition in the URL's path, which may not exist.
func (r *request) pathPartition() (topicPartition, error) {
	text := r.http.PathValue("partition")
	index, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return topicPartition{}, access.CodedErrorf(codePartitionNotFound, "%.100q is not a partition number", text)
	}
	return topicPartition{Topic: r.http.PathValue("topic"), Partition: int32(index)}, nil
}

// authorizedPathPartition returns the partition in the URL's path, if it exists and the caller may perform op.
func (r *request) authorizedPathPartition(op kmsg.ACLOperation) (topicPartition, *metadata.Partition, error) {
	tp, err := r.pathPartition()
	if err != nil {
		return tp, nil, err
	}
	partition, err := r.partition(tp, op)
	return tp, partition, err
}
