// Package schema defines what the schema formats have in common. Its subpackages avro, protobuf and
// jsonschema implement them, formats selects one by name, and serde converts whole records.
//
// Parsing and comparing schemas can take milliseconds, so neither runs on a broker's event loop.
package schema

import (
	"context"
	"errors"

	"github.com/pawlbroker/pawl/internal/sys/memory"
)

// Format is a schema language, as in the schemaType field of the registry's API.
type Format string

// The formats.
const (
	Avro     Format = "AVRO"
	Protobuf Format = "PROTOBUF"
	JSON     Format = "JSON"
)

// The limits of one schema. Parsers enforce them before they do any work that grows with the input.
const (
	// MaxTextBytes is the size of a schema's own text.
	MaxTextBytes = 512 << 10
	// MaxTotalBytes is the size of a schema together with all that it references, directly or not.
	MaxTotalBytes = 4 << 20
	// MaxReferences is the number of schemas that a schema references, directly or not.
	MaxReferences = 256
	// MaxDepth is the nesting of a schema's text, and of a record's values.
	MaxDepth = 100
)

// ParseFactor relates the memory of parsing to that of its result. A parser charges at least what it needs at its
// peak, and at least ParseFactor times what the Schema keeps.
const ParseFactor = 4

var (
	// ErrInvalid is wrapped by every error of a parser.
	ErrInvalid = errors.New("invalid schema")
	// ErrMismatch is wrapped by the errors for a value that does not match its schema.
	ErrMismatch = errors.New("value does not match its schema")
	// ErrNotFound is wrapped by a Resolver's error for a schema that is not registered.
	ErrNotFound = errors.New("schema not found")
)

// Source is the input of a parser.
type Source struct {
	Format Format
	// Text is the schema. Protobuf may also be a file descriptor in base64.
	Text string
	// Imports are all the schemas that Text references, directly or not. Each name occurs once, and
	// after the imports that it depends on. A parser resolves nothing else: no file and no URL.
	Imports []Import
	// Lenient accepts what older registries accepted, such as an invalid Avro default. It is set for
	// schemas that are already stored or are being imported.
	Lenient bool
	// ExplicitMapEntries makes a Protobuf schema's Text declare the entry messages of maps, wherever a nested message
	// follows one. Confluent's Java client counts only such entries in its message indexes. protoc rejects them.
	ExplicitMapEntries bool
	// Memory, if not nil, is charged for parsing; see ParseFactor.
	Memory *memory.Allowance
}

// Import is a referenced schema, in the format of the schema that references it.
type Import struct {
	// Name is what the referencing text calls it: an Avro full name, a Protobuf file name or a JSON Schema URL.
	Name string
	Text string
}

// Notation selects how JSON writes the values of Avro's logical types. It governs what Decode prints, whereas Encode
// accepts every form that is not ambiguous. The other formats have a single notation.
type Notation uint8

const (
	// Standard is Avro's JSON encoding, in which a value has the form of its underlying type: a decimal is a string of bytes.
	Standard Notation = iota
	// Numeric writes decimals as numbers. Encode rejects bytes for a decimal that could also be text.
	Numeric
	// Readable is Numeric, and also writes dates, times, UUIDs and durations as people do.
	Readable
)

// Schema is a parsed schema. It is immutable and safe for concurrent use.
type Schema interface {
	// Text returns the form in which the registry stores the schema. Sources that differ only in
	// white space have the same Text, and parsing Text gives the same Text again.
	Text() string
	// NormalizedText is like Text, but also the same for sources that differ in an order or a
	// spelling that has no meaning.
	NormalizedText() string
	// CheckReads returns the reasons why a consumer with this schema cannot read what a producer
	// wrote with writer, which must have the same format. It returns none if the consumer can.
	// It may call memory.Run.
	CheckReads(writer Schema) []Incompatibility

	// Within returns a copy, for one goroutine, whose Encode, Decode and Validate charge a for their memory.
	Within(a *memory.Allowance) Schema
	// In returns the schema with another notation for Encode and Decode. A parsed schema has the Standard one.
	In(notation Notation) Schema

	// The payloads below are what follows the schema id in a record. For Protobuf they start with
	// the indexes of the message type.

	// Encode converts a JSON value to a payload. For Protobuf, message is the name of the message
	// type, or empty for the first one. The other formats reject a message that is not empty.
	Encode(json []byte, message string) (payload []byte, err error)
	// Decode converts a payload to compact JSON, which Encode accepts if the payload is valid. It fails
	// if the JSON would be longer than maxBytes.
	Decode(payload []byte, maxBytes int) (json []byte, err error)
	// Validate checks a payload, in time and memory proportional to its length.
	Validate(payload []byte) error
}

// Incompatibility is one reason why a reader's schema cannot read a writer's data.
type Incompatibility struct {
	// Kind classifies the reason, for example READER_FIELD_MISSING_DEFAULT_VALUE.
	Kind string
	// Path locates the field by name, for example "Order.customer.email".
	Path string
	// Reason is a sentence for the user, which calls the schemas "the reader" and "the writer".
	Reason string
}

// ID identifies a registered schema. Records carry it.
type ID int32

// GUID is the other identifier of a registered schema, which a record can carry in a header.
type GUID [16]byte

// LatestVersion selects the newest version of a subject that is not deleted.
const LatestVersion = -1

// Resolver finds registered schemas, together with their imports. Implementations are safe for
// concurrent use. An error that does not wrap ErrNotFound says nothing about the schema.
type Resolver interface {
	ByID(ctx context.Context, id ID) (Source, error)
	ByGUID(ctx context.Context, guid GUID) (ID, Source, error)
	ByVersion(ctx context.Context, subject string, version int32) (ID, Source, error)
}
