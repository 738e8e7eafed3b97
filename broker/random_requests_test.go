package broker_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
)

// requestFuzzer sends well-formed requests of every API with random field values. A value is
// one that a response had in a field of the same name, a plausible one, or an invalid one.
type requestFuzzer struct {
	*rand.Rand
	w           *testCluster
	invalidRate float64                    // probability of an invalid value in each field of the current request
	seenValues  map[string][]reflect.Value // values from responses, by field name
	sent        []string
	waiting     int // requests without a response yet
}

func pick[T any](s *requestFuzzer, of ...T) T { return of[s.IntN(len(of))] }

// numbers lists plausible values by field name. Other numeric fields keep their defaults.
var numbers = map[string][]int64{
	"Acks": {-1, -1, 1, 0}, "Count": {3, 4, 5}, "CoordinatorType": {0}, "CurrentLeaderEpoch": {-1, 0}, "ElectionType": {0, 0, 1}, "FetchOffset": {0, 0, 1, 2},
	"Generation": {0}, "LeaderEpoch": {-1, 0}, "MaxBytes": {1 << 20}, "MaxWaitMillis": {100}, "MemberEpoch": {0}, "MinBytes": {0, 1, 100}, "NumPartitions": {1, 2, 3},
	"Offset": {0, 0, 1, -1}, "Op": {0, 1, 2, 3}, "Partition": {0, 0, 1}, "PartitionMaxBytes": {1 << 20}, "Partitions": {0, 0, 1}, "RebalanceTimeoutMillis": {6000, 30_000},
	"Replicas": {1, 2, 3}, "ReplicationFactor": {1, 2, 3}, "ResourceType": {2, 2, 4}, "SessionEpoch": {0, -1}, "SessionTimeoutMillis": {6000, 30_000},
	"TimeoutMillis": {300}, "Timestamp": {-1, -2, -3, 0},
}

var texts = map[string][]string{
	"CoordinatorKey": {"g"}, "CoordinatorKeys": {"g", "h"}, "Group": {"g", "g", "g", "h"}, "Groups": {"g", "h"}, "InstanceID": {"i"}, "MemberID": {"", "", "a", "b"},
	"Name":     {"range", "retention.ms", "max.message.bytes", "min.insync.replicas", "cleanup.policy", "segment.bytes"},
	"Protocol": {"range"}, "ProtocolType": {"consumer"}, "ResourceName": {"t", "t", "u", "1", ""}, "ServerAssignor": {"uniform", "range"}, "SubscribedTopicRegex": {"t|u", ""},
	"Topic": {"t", "t", "t", "u", "v"}, "Value": {"1", "2", "1000000", "compact", "delete"},
}

func (s *requestFuzzer) fill(v reflect.Value, field string) {
	invalid := s.Float64() < s.invalidRate
	if old := s.seenValues[field]; len(old) > 0 && s.IntN(2) == 0 {
		if value := pick(s, old...); value.Type() == v.Type() {
			v.Set(value)
			return
		}
	}
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(invalid)
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		if invalid {
			n := pick[int64](s, 0, 1, 2, 3, 7, 1000, -1, -2, math.MaxInt64, math.MinInt64)
			v.SetInt(n >> (64 - v.Type().Bits()) << (64 - v.Type().Bits()) >> (64 - v.Type().Bits()))
		} else if plausible := numbers[field]; plausible != nil {
			v.SetInt(pick(s, plausible...))
		}
	case reflect.String:
		if plausible := texts[field]; invalid || plausible == nil {
			v.SetString(pick(s, "", "t", "__consumer_offsets", "a b", "-1", "("))
		} else {
			v.SetString(pick(s, plausible...))
		}
	case reflect.Pointer:
		if invalid || field == "Topic" || field == "Value" || field == "InstanceID" && s.IntN(3) == 0 {
			v.Set(reflect.New(v.Type().Elem()))
			s.fill(v.Elem(), field)
		}
	case reflect.Array:
		for t := range s.w.nodes[1].node.Image().Topics() {
			if !invalid && s.IntN(2) == 0 {
				v.Set(reflect.ValueOf(t.ID).Convert(v.Type()))
			}
		}
	case reflect.Slice:
		s.list(v, field, invalid)
	case reflect.Struct:
		if d, ok := v.Addr().Interface().(interface{ Default() }); ok {
			d.Default()
		}
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() && f.Name != "Version" && f.Name != "UnknownTags" {
				s.fill(v.Field(i), f.Name)
			}
		}
	}
}

func (s *requestFuzzer) list(v reflect.Value, field string, invalid bool) {
	if v.Type().Elem().Kind() == reflect.Uint8 {
		sub := kmsg.NewConsumerMemberMetadata()
		sub.Topics = []string{"t"}
		what := map[string][]byte{"Records": batchOf(1 + s.IntN(3)), "Metadata": sub.AppendTo(nil)}[field]
		if invalid {
			what = pick(s, nil, []byte("what"), make([]byte, 100))
		}
		v.SetBytes(what)
		return
	}
	n := pick(s, 1, 1, 1, 2)
	if invalid {
		n = s.IntN(4)
	}
	v.Set(reflect.MakeSlice(v.Type(), n, n))
	for i := range n {
		s.fill(v.Index(i), field)
	}
}

// collect remembers the latest values of each field of a response.
func (s *requestFuzzer) collect(v reflect.Value, field string) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			s.collect(v.Elem(), field)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() && !slices.Contains([]string{"ErrorCode", "Partition", "Topic", "Version"}, f.Name) {
				s.collect(v.Field(i), f.Name)
			}
		}
	case reflect.Slice:
		for i := range min(v.Len(), 5) {
			s.collect(v.Index(i), field)
		}
	case reflect.String, reflect.Int16, reflect.Int32, reflect.Int64:
		value := reflect.New(v.Type()).Elem()
		value.Set(v)
		all := append(s.seenValues[field], value)
		s.seenValues[field] = all[max(0, len(all)-6):]
	}
}

func (s *requestFuzzer) request() kmsg.Request {
	api := pick(s, wire.APIs()...)
	switch api.Key {
	case kmsg.DeleteTopics, kmsg.UnregisterBroker, kmsg.RemoveRaftVoter: // kept rare, or the cluster would soon be empty
		if s.IntN(10) > 0 {
			return s.request()
		}
	}
	req := api.Key.Request()
	s.invalidRate = pick(s, 0, 0, 0.05, 0.2, 1)
	s.fill(reflect.ValueOf(req).Elem(), "")
	req.SetVersion(api.Min + int16(s.IntN(int(api.Max-api.Min)+1)))
	return req
}

// send encodes and decodes a request, and passes it to a node.
func (s *requestFuzzer) send(n *testNode, req kmsg.Request) {
	what := fmt.Sprintf("node %d: %T%+v", n.id, req, req)
	s.sent = append(s.sent, what)
	r, answer, err := wire.Decode(wire.AppendRequest(nil, 1, "stranger", req)[wire.PrefixSize:], 1<<20)
	if err != nil || answer != nil {
		return
	}
	n.seq++
	s.waiting++
	caller := broker.Caller{Conn: 1, Seq: n.seq}
	n.conns[caller] = func(resp wire.Response) {
		s.waiting--
		if resp.Body == nil {
			return
		}
		s.collect(reflect.ValueOf(resp.Body), "")
		var f wire.Frame
		if err := f.Append(1, resp.Body); err != nil {
			s.w.t.Errorf("answer to %s: %v", what, err)
		}
	}
	n.node.Step(broker.Request{Caller: caller, Request: r})
}

// Every random request gets a response, and the cluster still serves afterwards.
func TestRandomRequestsGetResponses(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := &requestFuzzer{Rand: rand.New(rand.NewPCG(seed, 0)), w: newTestCluster(t, 3, 3), seenValues: map[string][]reflect.Value{}}
			defer func() {
				if t.Failed() || s.waiting > 0 {
					t.Log(strings.Join(s.sent[max(0, len(s.sent)-30):], "\n"))
				}
			}()
			s.w.ready()
			s.w.nodes[1].create("t", 2)
			for range 300 {
				req := s.request()
				for _, n := range s.w.list() { // one of them is the leader or coordinator
					s.send(n, req)
				}
				for range s.IntN(40) {
					s.w.advance()
				}
			}
			for end := s.w.now + clock.Instant(6*time.Minute); s.waiting > 0 && s.w.now < end; {
				s.w.advance()
			}
			if s.waiting > 0 {
				t.Errorf("%d requests are never answered", s.waiting)
			}
			s.w.ready()
			s.w.nodes[1].create("after", 1)
			s.w.produce("after", 0)
		})
	}
}
