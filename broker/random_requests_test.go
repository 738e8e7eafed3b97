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

// stranger sends requests of every kind, well formed and with fields that may be anything:
// what answers had in a field of that name, what makes sense there, or what does not.
type stranger struct {
	*rand.Rand
	w       *town
	odd     float64                    // how often a field of this request makes no sense
	heard   map[string][]reflect.Value // in answers, by the field's name
	said    []string
	waiting int // for answers
}

func pick[T any](s *stranger, of ...T) T { return of[s.IntN(len(of))] }

// numbers make sense in fields of those names. The others are left as they are by default.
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

func (s *stranger) fill(v reflect.Value, field string) {
	odd := s.Float64() < s.odd
	if old := s.heard[field]; len(old) > 0 && s.IntN(2) == 0 {
		if is := pick(s, old...); is.Type() == v.Type() {
			v.Set(is)
			return
		}
	}
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(odd)
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		if odd {
			n := pick[int64](s, 0, 1, 2, 3, 7, 1000, -1, -2, math.MaxInt64, math.MinInt64)
			v.SetInt(n >> (64 - v.Type().Bits()) << (64 - v.Type().Bits()) >> (64 - v.Type().Bits()))
		} else if some := numbers[field]; some != nil {
			v.SetInt(pick(s, some...))
		}
	case reflect.String:
		if some := texts[field]; odd || some == nil {
			v.SetString(pick(s, "", "t", "__consumer_offsets", "a b", "-1", "("))
		} else {
			v.SetString(pick(s, some...))
		}
	case reflect.Pointer:
		if odd || field == "Topic" || field == "Value" || field == "InstanceID" && s.IntN(3) == 0 {
			v.Set(reflect.New(v.Type().Elem()))
			s.fill(v.Elem(), field)
		}
	case reflect.Array:
		for t := range s.w.nodes[1].node.Image().Topics() {
			if !odd && s.IntN(2) == 0 {
				v.Set(reflect.ValueOf(t.ID).Convert(v.Type()))
			}
		}
	case reflect.Slice:
		s.list(v, field, odd)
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

func (s *stranger) list(v reflect.Value, field string, odd bool) {
	if v.Type().Elem().Kind() == reflect.Uint8 {
		sub := kmsg.NewConsumerMemberMetadata()
		sub.Topics = []string{"t"}
		what := map[string][]byte{"Records": batchOf(1 + s.IntN(3)), "Metadata": sub.AppendTo(nil)}[field]
		if odd {
			what = pick(s, nil, []byte("what"), make([]byte, 100))
		}
		v.SetBytes(what)
		return
	}
	n := pick(s, 1, 1, 1, 2)
	if odd {
		n = s.IntN(4)
	}
	v.Set(reflect.MakeSlice(v.Type(), n, n))
	for i := range n {
		s.fill(v.Index(i), field)
	}
}

// hears remembers what there is in an answer.
func (s *stranger) hears(v reflect.Value, field string) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			s.hears(v.Elem(), field)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() && !slices.Contains([]string{"ErrorCode", "Partition", "Topic", "Version"}, f.Name) {
				s.hears(v.Field(i), f.Name)
			}
		}
	case reflect.Slice:
		for i := range min(v.Len(), 5) {
			s.hears(v.Index(i), field)
		}
	case reflect.String, reflect.Int16, reflect.Int32, reflect.Int64:
		is := reflect.New(v.Type()).Elem()
		is.Set(v)
		all := append(s.heard[field], is)
		s.heard[field] = all[max(0, len(all)-6):]
	}
}

func (s *stranger) request() kmsg.Request {
	api := pick(s, wire.APIs()...)
	switch api.Key {
	case kmsg.DeleteTopics, kmsg.UnregisterBroker, kmsg.RemoveRaftVoter: // or there is soon nothing left
		if s.IntN(10) > 0 {
			return s.request()
		}
	}
	req := api.Key.Request()
	s.odd = pick(s, 0, 0, 0.05, 0.2, 1)
	s.fill(reflect.ValueOf(req).Elem(), "")
	req.SetVersion(api.Min + int16(s.IntN(int(api.Max-api.Min)+1)))
	return req
}

// send has a node take a request as bytes.
func (s *stranger) send(n *resident, req kmsg.Request) {
	what := fmt.Sprintf("node %d: %T%+v", n.id, req, req)
	s.said = append(s.said, what)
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
		s.hears(reflect.ValueOf(resp.Body), "")
		var f wire.Frame
		if err := f.Append(1, resp.Body); err != nil {
			s.w.t.Errorf("answer to %s: %v", what, err)
		}
	}
	n.node.Step(broker.Request{Caller: caller, Request: r})
}

// Each of them has an answer, and those who come after them are served.
func TestStrangersBringNobodyDown(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := &stranger{Rand: rand.New(rand.NewPCG(seed, 0)), w: newTown(t, 3, 3), heard: map[string][]reflect.Value{}}
			defer func() {
				if t.Failed() || s.waiting > 0 {
					t.Log(strings.Join(s.said[max(0, len(s.said)-30):], "\n"))
				}
			}()
			s.w.ready()
			s.w.nodes[1].create("t", 2)
			for range 300 {
				req := s.request()
				for _, n := range s.w.list() { // one of them leads what it is about
					s.send(n, req)
				}
				for range s.IntN(40) {
					s.w.turn()
				}
			}
			for end := s.w.now + clock.Instant(6*time.Minute); s.waiting > 0 && s.w.now < end; {
				s.w.turn()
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
