// Package differential sends seeded request sequences to Apache Kafka and to pawl, and
// compares the responses field by field.
//
// A [Suite] generates sequences as if it were a client of Kafka alone: it receives
// Kafka's responses and builds its next requests from them. Values that a broker chooses,
// such as topic ids and member ids, are paired when they first appear and translated in
// the requests to pawl. Each kind of such value is called a symbol. A difference fails the
// run unless a [Rule] explains it.
//
// Several sequences run at once against the same two brokers. Each has its own prefix for the
// names of topics and groups, and ignores what responses say about the names of the others.
package differential

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Suite generates the sequences for a group of related APIs.
type Suite struct {
	Name string
	// Weight is the suite's share of the requests, relative to that of the others.
	Weight int
	// Serial runs one sequence at a time. A suite needs it to change state that is not
	// named by [Sequence.Name], and must then restore that state with [Sequence.Cleanup].
	Serial bool
	// ThreeNodes runs the suite on clusters of three nodes, instead of single nodes.
	ThreeNodes bool
	// Run sends one sequence, typically of 20 to 200 requests.
	Run func(*Sequence)
	// Rules are the known differences of the suite's APIs. They apply in every suite.
	Rules []Rule
	// Fields changes how response fields are compared, in every suite. A key is a path
	// such as "Fetch.Topics.Partitions.RecordBatches".
	Fields map[string]Field
}

// Field says how to compare a response field. The zero value compares it exactly.
type Field struct {
	// Convert replaces the value before the comparison. It can decode bytes into a struct,
	// or reduce a time or a size to what two brokers must agree on.
	Convert func(value any) any
	// Symbol marks the value as one that each broker chooses for itself, and names its kind, such as
	// "MemberID". Kafka's and pawl's values are paired when they first appear, and must correspond from
	// then on in all fields with that symbol.
	Symbol string
	// Ordered compares an array by position. Otherwise elements are matched by their names
	// or ids, if they have any.
	Ordered bool
}

// Rule explains a known difference. docs/reference/compatibility.md gives the reason under its name.
// Several rules may share a name.
type Rule struct {
	Name string
	// Field is the path of the field, such as "CreateTopics.Topics.ErrorCode". It is the
	// API's name alone if one broker closes the connection. A final * matches any suffix.
	Field string
	// Kafka and Pawl are the values as a failure prints them. An empty one matches any value.
	Kafka, Pawl string
	// When restricts the rule further, if it is set.
	When func(Difference) bool
	// Diverges ends the sequence, because the brokers' states now differ.
	Diverges bool
	// Rare exempts the rule from the check that every rule explains some difference in a full run.
	Rare bool
}

func (r Rule) matches(d Difference) bool {
	prefix, isPrefix := strings.CutSuffix(r.Field, "*")
	fieldMatches := r.Field == d.Field || (isPrefix && strings.HasPrefix(d.Field, prefix))
	kafkaMatches := r.Kafka == "" || r.Kafka == d.Kafka
	pawlMatches := r.Pawl == "" || r.Pawl == d.Pawl
	return fieldMatches && kafkaMatches && pawlMatches && (r.When == nil || r.When(d))
}

// Difference is one field in which two responses differ.
type Difference struct {
	Field string
	// Keys identify the enclosing array elements, outermost first: for example a topic's name
	// and a partition's number.
	Keys []string
	// Kafka and Pawl are the values. Error codes appear by name, strings are quoted, and an
	// array element that one response lacks is [Absent].
	Kafka, Pawl string
	// Situation is the value of [Sequence.Situation] when the request was sent.
	Situation string
	// Request is the request as Kafka decoded it.
	Request kmsg.Request
	// KafkaResponse and PawlResponse are nil if the broker closed the connection.
	KafkaResponse, PawlResponse kmsg.Response
}

// Values of a [Difference] that are not the value of a field.
const (
	Absent    = "absent"
	Closed    = "closed"
	Responded = "responded"
)

// HasKey reports whether the key of an enclosing element contains part.
func (d Difference) HasKey(part string) bool {
	return slices.ContainsFunc(d.Keys, func(key string) bool { return strings.Contains(key, part) })
}

// diverges reports whether one broker may have applied what the other rejected.
func (d Difference) diverges() bool {
	return d.Kafka == noError || d.Pawl == noError || d.Kafka == Closed || d.Pawl == Closed
}
