package httpproxy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry"
	"github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/serde"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
	"github.com/pawlbroker/pawl/broker/server/admin/web/buffers"
	"github.com/pawlbroker/pawl/internal/sys/memory"
)

const (
	produceTimeout = 30 * time.Second
	// maxEncodedBytes bounds the records of one request. A schema's defaults can make them larger than the body.
	maxEncodedBytes = 2 * maxProduceBodyBytes
	// bytesPerRecord is the memory of a record and its result, besides the data.
	bytesPerRecord = 1 << 10
	// parseCopies is the memory for parsing a body, in which three nested decoders have a growing buffer each.
	parseCopies = 10
)

type produceResponse struct {
	KeySchemaID   *schema.ID      `json:"key_schema_id"`
	ValueSchemaID *schema.ID      `json:"value_schema_id"`
	Offsets       []produceResult `json:"offsets"`
}

// produceResult has either a partition and an offset, or an error.
type produceResult struct {
	Partition *int32  `json:"partition"`
	Offset    *int64  `json:"offset"`
	ErrorCode *int    `json:"error_code"`
	Error     *string `json:"error"`
}

func failedResult(err error) produceResult {
	err = withCode(err)
	return produceResult{ErrorCode: new(access.CodeOf(err)), Error: new(err.Error())}
}

// produce writes records to a topic, or to the partition in the path if there is one.
func produce(r *request) (any, error) {
	target := topicPartition{Topic: r.http.PathValue("topic"), Partition: anyPartition}
	if err := r.caller.Require(kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, target.Topic); err != nil {
		return nil, err
	}
	f, body, err := r.readProduceBody()
	if err != nil {
		return nil, err
	}
	topic, err := r.topicForProduce(target.Topic)
	if err != nil {
		return nil, err
	}
	if r.http.PathValue("partition") != "" {
		if target, _, err = r.authorizedPathPartition(kmsg.ACLOperationWrite); err != nil {
			return nil, err
		}
	}

	resp := produceResponse{Offsets: make([]produceResult, len(body.records))}
	var key, value encoder
	key, resp.KeySchemaID, err = r.newEncoder(f, serde.Key.Subject(topic.Name), body.KeySchema, body.KeySchemaID)
	if err != nil {
		return nil, err
	}
	value, resp.ValueSchemaID, err = r.newEncoder(f, serde.Value.Subject(topic.Name), body.ValueSchema, body.ValueSchemaID)
	if err != nil {
		return nil, err
	}

	// An element that cannot be encoded fails alone. The others become records, each with its entry of the response.
	var records []*kgo.Record
	var results []*produceResult
	encodedBytes := 0
	for i, element := range body.records {
		record, err := element.encode(topic.Name, target.Partition, key, value)
		if errors.Is(err, buffers.ErrBusy) || r.ctx.Err() != nil {
			return nil, buffers.ErrBusy
		}
		if err == nil && record.Partition >= topic.Partitions {
			err = partitionNotFound(topic, record.Partition)
		}
		if err != nil {
			resp.Offsets[i] = failedResult(err)
			const errorCopies = 8 // with its escaped form in the response
			if err := r.hold.Grow(max(errorCopies*len(*resp.Offsets[i].Error)-bytesPerRecord/2, 0)); err != nil {
				return nil, err
			}
			continue
		}
		encodedBytes += len(record.Key) + len(record.Value)
		if encodedBytes > maxEncodedBytes {
			return nil, tooLarge("the encoded records are larger than %d bytes", maxEncodedBytes)
		}
		records = append(records, record)
		results = append(results, &resp.Offsets[i])
	}
	r.sendRecords(records, results)
	return resp, nil
}

// sendRecords produces the records, and stores the outcome of records[i] in results[i].
func (r *request) sendRecords(records []*kgo.Record, results []*produceResult) {
	ctx, cancel := context.WithTimeout(r.ctx, produceTimeout)
	defer cancel()
	for i, err := range r.caller.Produce(ctx, records...) {
		if err != nil {
			*results[i] = failedResult(err)
		} else {
			*results[i] = produceResult{Partition: &records[i].Partition, Offset: &records[i].Offset}
		}
	}
}

// readProduceBody returns the body and its format, and checks that it names the schemas that the format needs.
func (r *request) readProduceBody() (format, *produceBody, error) {
	contentType := r.http.Header.Get("Content-Type")
	f, ok := parseMediaType(contentType)
	if !ok {
		return "", nil, access.Errorf(http.StatusUnsupportedMediaType, "Content-Type is %.100q; want %s, where FORMAT is %s",
			contentType, format("FORMAT").mediaType(), formatNames)
	}
	f = cmp.Or(f, binaryFormat)
	text, err := r.readBody(maxProduceBodyBytes)
	if err != nil {
		return "", nil, err
	}
	body, err := buffers.Keep(r.hold, func() (body *produceBody, bytes int, err error) {
		err = memory.Run(r.ctx, func(a *memory.Allowance) (err error) {
			if err := a.Charge(parseCopies * len(text)); err != nil {
				return err
			}
			if body, err = parseProduceBody(text); err == nil {
				bytes = bytesPerRecord * len(body.records)
			}
			return err
		})
		return body, bytes, err
	})
	if err != nil {
		return "", nil, err
	}
	hasKeySchema := body.KeySchema != nil || body.KeySchemaID != nil
	hasValueSchema := body.ValueSchema != nil || body.ValueSchemaID != nil
	switch {
	case schemaFormats[f] == "": // binary or json
		if hasKeySchema || hasValueSchema {
			err = invalidPayload("the format %s has no schemas; name avro, protobuf or jsonschema in Content-Type", f)
		}
	case !hasKeySchema && slices.ContainsFunc(body.records, func(r produceRecord) bool { return r.Key != nil }):
		err = access.CodedErrorf(codeKeySchemaMissing, "records with keys need key_schema or key_schema_id")
	case !hasValueSchema && slices.ContainsFunc(body.records, func(r produceRecord) bool { return r.Value != nil }):
		err = access.CodedErrorf(codeValueSchemaMissing, "records with values need value_schema or value_schema_id")
	}
	return f, body, err
}

// topicForProduce returns a topic, which the broker first creates if auto.create.topics.enable and the
// caller's ACLs allow that.
func (r *request) topicForProduce(name string) (*metadata.Topic, error) {
	if topic, ok := r.image().Topic(name); ok {
		return topic, nil
	}
	client, release, err := r.caller.Client()
	if err != nil {
		return nil, err
	}
	defer release()
	var topic *metadata.Topic
	err = retry(r.ctx, func(ctx context.Context) error {
		req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}, AllowAutoTopicCreation: true}
		resp, err := req.RequestWith(ctx, client.SeedBrokers()[0])
		if err != nil {
			return err
		}
		if topic, _ = r.image().Topic(name); topic != nil {
			return nil
		}
		for _, t := range resp.Topics {
			err = kerr.ErrorForCode(t.ErrorCode)
		}
		if isAny(err, kerr.UnknownTopicOrPartition, kerr.TopicAuthorizationFailed) {
			return topicNotFound(name)
		}
		// Without an error the topic exists, but is not in this node's image yet. A transient error causes a retry.
		return cmp.Or[error](err, kerr.LeaderNotAvailable)
	})
	return topic, err
}

// newEncoder returns the encoder of keys or values, with the id of its schema if it has one. An id takes
// precedence over a text, which is registered in subject.
func (r *request) newEncoder(f format, subject string, text *string, id *schema.ID) (encoder, *schema.ID, error) {
	var err error
	switch {
	case f == binaryFormat:
		return encodeBinary, nil, nil
	case f == jsonFormat:
		return encodeJSON, nil, nil
	case id != nil:
		_, err = r.registry.As(r.caller).Schema(r.ctx, *id) // the codec checks no ACLs
	case text != nil:
		id = new(schema.ID)
		content := registrywire.Content{Format: schemaFormats[f], Text: *text}
		added, registerErr := r.registry.As(r.caller).Register(r.ctx, registry.Submission{Subject: subject, Content: content})
		*id, err = added.Schema.ID, registerErr
	default:
		return nil, nil, nil // readProduceBody has checked that no record needs it
	}
	if err != nil {
		return nil, nil, schemaError(subject, err)
	}
	registered, err := r.registry.Codec().ByID(r.ctx, *id)
	if err != nil {
		return nil, nil, schemaError(subject, err)
	}
	if registered.Format != schemaFormats[f] {
		return nil, nil, access.CodedErrorf(codeInvalidSchema, "schema %d has the type %s, but Content-Type names %s",
			*id, registered.Format, f)
	}
	return func(text json.RawMessage) ([]byte, error) {
		return buffers.Keep(r.hold, func() ([]byte, int, error) {
			data, err := registered.EncodeContext(r.ctx, text, "")
			// readBody has counted a record and its batch of the size of text. Defaults can make them larger.
			return data, 2 * max(len(data)-len(text), 0), err
		})
	}, id, nil
}

// schemaError translates an error of the registry, whose codes mean something else to a client of the proxy.
func schemaError(subject string, err error) error {
	code := codeKafkaRetriable
	switch {
	case access.CodeOf(err) == codeDenied:
		return err
	case registrywire.CodeOf(err) != 0, isAny(err, schema.ErrNotFound, schema.ErrInvalid):
		code = codeInvalidSchema
	case errors.Is(err, registry.ErrFeatureLevel):
		code = codeKafka
	}
	return access.CodedErrorf(code, "%s: %v", subject, err)
}
