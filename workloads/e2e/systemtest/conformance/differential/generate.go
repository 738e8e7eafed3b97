package differential

import (
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// New returns a request with Kafka's defaults and a random version that pawl advertises.
func New[T any, R interface {
	*T
	kmsg.Request
	Default()
}](s *Sequence) R {
	req := R(new(T))
	req.Default()
	req.SetVersion(s.Version(kmsg.Key(req.Key()), 0))
	return req
}

// Version returns a random advertised version of an API, no lower than lowest.
func (s *Sequence) Version(key kmsg.Key, lowest int16) int16 {
	api, ok := s.run.report.advertised[key]
	if !ok {
		s.Fatalf("pawl does not advertise %s", key.Name())
	}
	lowest = max(lowest, api.MinVersion)
	highest := min(api.MaxVersion, key.Request().MaxVersion())
	return lowest + int16(s.IntN(int(highest-lowest)+1))
}

// Chance returns true in the given percentage of calls.
func (s *Sequence) Chance(percent int) bool { return s.IntN(100) < percent }

// Pick returns one of the values.
func Pick[T any](s *Sequence, values ...T) T { return values[s.IntN(len(values))] }

// Mostly returns usual nine times in ten, and otherwise one of the unusual values.
func Mostly[T any](s *Sequence, usual T, unusual ...T) T {
	if s.Chance(90) {
		return usual
	}
	return Pick(s, unusual...)
}

// RandomSlice returns between lowest and highest generated values, inclusive. The result is not nil.
func RandomSlice[T any](s *Sequence, lowest, highest int, generate func() T) []T {
	values := make([]T, lowest+s.IntN(highest-lowest+1))
	for i := range values {
		values[i] = generate()
	}
	return values
}

// Mutate sets one random field of a request to a boundary value, or empties an array or repeats
// one of its elements. It leaves the named fields alone: those that would block the request,
// exhaust a broker or reach the state of another sequence.
func (s *Sequence) Mutate(req kmsg.Request, except ...string) {
	fields := mutableFields(reflect.ValueOf(req).Elem(), append(except, "Version", "UnknownTags"))
	if len(fields) > 0 {
		s.mutate(Pick(s, fields...))
	}
}

// mutableFields lists the values within v that Mutate may change: every field that is not a struct, and
// the elements of arrays other than byte arrays.
func mutableFields(v reflect.Value, except []string) (fields []reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		for field, value := range v.Fields() {
			if !slices.Contains(except, field.Name) {
				fields = append(fields, mutableFields(value, except)...)
			}
		}
		return fields
	case reflect.Slice:
		for i := 0; i < v.Len() && v.Type().Elem().Kind() != reflect.Uint8; i++ {
			fields = append(fields, mutableFields(v.Index(i), except)...)
		}
	}
	return append(fields, v)
}

// mutate sets v to a random boundary value of its type.
func (s *Sequence) mutate(v reflect.Value) {
	kind := v.Kind()
	switch {
	case kind == reflect.Bool:
		v.SetBool(!v.Bool())
	case v.CanInt():
		highest := int64(math.MaxInt64) >> (64 - v.Type().Bits())
		v.SetInt(Pick(s, 0, 1, -1, -2, v.Int()+1, v.Int()-1, highest, -highest-1))
	case v.CanFloat():
		v.SetFloat(Pick(s, 0, -1, 0.5, math.MaxFloat64, math.Inf(1), math.NaN()))
	case kind == reflect.String:
		v.SetString(Pick(s, "", s.Name("missing"), s.Name("a b/é"), s.Name(strings.Repeat("x", 250))))
	case kind == reflect.Array: // a UUID becomes zero or an unknown one
		v.SetZero()
		v.Index(0).SetUint(Pick[uint64](s, 0, 0xab))
	case kind == reflect.Pointer && (v.IsNil() || s.Chance(50)): // a nullable field gets a new value
		v.Set(reflect.New(v.Type().Elem()))
		if v.Elem().Kind() == reflect.String {
			s.mutate(v.Elem())
		}
	case kind == reflect.Slice && v.Len() > 0 && s.Chance(50): // repeat an element, in a copy
		v.Set(reflect.Append(v.Slice3(0, v.Len(), v.Len()), v.Index(s.IntN(v.Len()))))
	case kind == reflect.Slice && s.Chance(50): // empty, but not null
		v.Set(reflect.MakeSlice(v.Type(), 0, 0))
	default: // null
		v.SetZero()
	}
}

// Topic is a topic that exists on both brokers.
type Topic struct {
	Name       string
	ID         [16]byte // Kafka's
	Partitions int32
}

// CreateTopic creates the topic s.Name(suffix). Each config is "key=value".
func (s *Sequence) CreateTopic(suffix string, partitions int32, configs ...string) Topic {
	return s.createTopic(kmsg.CreateTopicsRequestTopic{Topic: s.Name(suffix), NumPartitions: partitions, ReplicationFactor: 1}, configs)
}

// CreateAssignedTopic is like CreateTopic, with the replicas of each partition.
func (s *Sequence) CreateAssignedTopic(suffix string, replicas [][]int32, configs ...string) Topic {
	return s.createTopic(assignedTopic(s.Name(suffix), replicas), configs)
}

func assignedTopic(name string, replicas [][]int32) kmsg.CreateTopicsRequestTopic {
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for i, nodes := range replicas {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: nodes})
	}
	return topic
}

func (s *Sequence) createTopic(topic kmsg.CreateTopicsRequestTopic, configs []string) Topic {
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	kafka, pawl := s.SendUncompared(&kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}})
	if !succeeded(kafka) || !succeeded(pawl) {
		s.Fatalf("creating %s: Kafka %s, pawl %s", Format(topic), Format(kafka), Format(pawl))
	}
	created := kafka.(*kmsg.CreateTopicsResponse).Topics[0]
	s.symbols.pair("TopicID", created.TopicID, pawl.(*kmsg.CreateTopicsResponse).Topics[0].TopicID)
	return Topic{topic.Topic, created.TopicID, created.NumPartitions}
}
