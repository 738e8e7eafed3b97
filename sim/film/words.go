package film

import (
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// private are the requests that only pawl's nodes know.
func private(key int16) (kmsg.Request, string) {
	switch key {
	case (*wire.PeerHello)(nil).Key():
		return &wire.PeerHello{}, "PeerHello"
	case (*wire.QuorumMessages)(nil).Key():
		return &wire.QuorumMessages{}, "QuorumMessages"
	case (*wire.Progress)(nil).Key():
		return &wire.Progress{}, "Progress"
	case (*wire.LeaderCheck)(nil).Key():
		return &wire.LeaderCheck{}, "LeaderCheck"
	case (*wire.HealthReport)(nil).Key():
		return &wire.HealthReport{}, "HealthReport"
	case (*wire.Repair)(nil).Key():
		return &wire.Repair{}, "Repair"
	}
	return nil, ""
}

// readRequest reads a frame without its length, as far as it can.
func readRequest(frame []byte) (req kmsg.Request, kind string, correlation int32) {
	r := kbin.Reader{Src: frame}
	key, version := r.Int16(), r.Int16()
	correlation = r.Int32()
	r.NullableString() // the client's id
	if req, kind = private(key); req == nil {
		req, kind = kmsg.RequestForKey(key), kmsg.NameForKey(key)
	}
	if req == nil {
		return nil, kind, correlation
	}
	req.SetVersion(version)
	if req.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	_ = req.ReadFrom(r.Src) // whoever gets it says what is wrong
	return req, kind, correlation
}

// readResponse reads the answer to a request from a frame without its length.
func readResponse(to kmsg.Request, frame []byte) kmsg.Response {
	resp := to.ResponseKind()
	r := kbin.Reader{Src: frame}
	r.Int32()
	if resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16() {
		kmsg.SkipTags(&r)
	}
	_ = resp.ReadFrom(r.Src)
	return resp
}

// said is which fields of requests and responses are told of, and how. A number below 0
// stands for none, and so does the greatest.
var said = map[string]string{
	"Group": "group %s", "MemberID": "member %s", "Generation": "generation %d", "MemberEpoch": "member epoch %d",
	"FetchOffset": "from %d", "Offset": "at %d", "BaseOffset": "at %d", "HighWatermark": "high watermark %d", "Durable": "synced to %d",
	"Leader": "leader n%d", "LeaderID": "leader n%d", "LeaderEpoch": "in epoch %d", "EndOffset": "diverges at %d",
	"CurrentMetadataOffset": "metadata offset %d", "IsFenced": "fenced", "WantShutdown": "shutting down", "Refused": "rejected: %s",
}

// speech is what a request or a response says, in words.
type speech struct {
	c          *Camera
	byTime     bool // it asks for offsets by time
	topic      string
	partitions []int
	words      []string
}

// most is how many words are kept: what speaks of many partitions says the same of all.
const most = 24

func (s *speech) say(format string, args ...any) {
	if len(s.words) < most {
		s.words = append(s.words, fmt.Sprintf(format, args...))
	}
}

func (s *speech) String() string {
	text := strings.Join(s.words, " ")
	if len(s.words) == most {
		text += " …"
	}
	return text
}

func (s *speech) partition(index int32) {
	name := fmt.Sprintf("%s-%d", s.topic, index)
	if len(s.partitions) > 0 {
		s.words[len(s.words)-1] += ","
	}
	s.on(s.c.Partition(name))
	s.say("%s", name)
}

// on says that a partition is among those that are spoken of.
func (s *speech) on(partition int) {
	if partition >= 0 && !slices.Contains(s.partitions, partition) {
		s.partitions = append(s.partitions, partition)
	}
}

// read goes through a value; those that say something have names in common.
func (s *speech) read(name string, v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			s.read(name, v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() && f.Name != "UnknownTags" {
				s.read(f.Name, v.Field(i))
			}
		}
	case reflect.Slice, reflect.Array:
		s.list(name, v)
	case reflect.String:
		switch {
		case name == "Topic":
			s.topic = v.String()
		case v.Len() > 0 && said[name] != "":
			s.say(said[name], v.String())
		}
		if name == "Group" {
			s.on(s.c.group(v.String()))
		}
	case reflect.Bool:
		if v.Bool() && said[name] != "" {
			s.say("%s", said[name])
		}
	case reflect.Int16, reflect.Int32, reflect.Int64:
		s.number(name, v.Int())
	}
}

func (s *speech) number(name string, n int64) {
	switch {
	case name == "Partition" || name == "Index":
		s.partition(int32(n))
	case name == "ErrorCode" && n != 0:
		s.say("(%v)", wire.ErrorOf(int16(n)))
	case name == "Timestamp" && s.byTime:
		s.say("%s", map[int64]string{-1: "latest", -2: "earliest", -3: "max timestamp"}[n])
	case strings.HasPrefix(name, "Leader") && n == 0 && name != "LeaderEpoch": // beside an error
	case said[name] != "" && n >= 0 && n < math.MaxInt64:
		s.say(said[name], n)
	}
}

func (s *speech) list(name string, v reflect.Value) {
	switch list := v.Interface().(type) {
	case [16]byte:
		s.named(list)
	case metadata.TopicID:
		s.named(list)
	case []byte:
		if name == "Records" || name == "RecordBatches" {
			s.records(list)
		}
	case []int32:
		switch {
		case name == "Partitions" || name == "PartitionIndexes":
			for _, index := range list {
				s.partition(index)
			}
		case name == "ISR" && len(list) > 0:
			s.say("ISR %v", list)
		}
	case []kmsg.AlterPartitionRequestTopicPartitionNewEpochISR:
		var isr []int32
		for _, r := range list {
			isr = append(isr, r.BrokerID)
		}
		s.say("ISR %v", isr)
	default:
		for i := range v.Len() {
			s.read(name, v.Index(i))
		}
	}
}

func (s *speech) named(topic metadata.TopicID) {
	if name := s.c.topics[topic]; name != "" {
		s.topic = name
	}
}

func (s *speech) records(rest []byte) {
	count, from, next := int32(0), record.Offset(-1), record.Offset(0)
	for len(rest) > 0 {
		b, after, err := record.Cut(rest)
		if err != nil {
			break
		}
		if from < 0 {
			from = b.BaseOffset()
		}
		count, next, rest = count+b.Count(), b.NextOffset(), after
	}
	switch {
	case from == 0 && next == record.Offset(count):
		s.say("%d records", count)
	case count > 0:
		s.say("records [%d,%d)", from, next)
	}
}

// describe says what a request or a response is about.
func (c *Camera) describe(body any) (partitions []int, text string) {
	s := &speech{c: c}
	switch m := body.(type) {
	case *kmsg.ListOffsetsRequest:
		s.byTime = true
	case *wire.QuorumMessages:
		for _, raw := range m.Messages {
			if q, err := quorum.UnmarshalMessage(raw); err == nil {
				what, entries, _ := strings.Cut(q.String(), " Entries:[")
				words := slices.DeleteFunc(strings.Fields(what), func(w string) bool { return strings.Contains(w, ">") }) // who to whom
				s.say("%s", strings.Join(words, " "))
				if n := strings.Count(entries, " Entry"); n > 0 {
					s.say("with %d entries", n)
				}
			}
		}
		return []int{metadataLog}, s.String()
	case *kmsg.EnvelopeRequest:
		inner, kind, _ := readRequest(m.RequestData)
		partitions, text = c.describe(inner)
		return partitions, strings.TrimSpace(kind + " " + text)
	case nil:
		return nil, ""
	}
	s.read("", reflect.ValueOf(body))
	return s.partitions, s.String()
}

// correlation is the id that a response begins with.
func correlation(frame []byte) int32 { return int32(binary.BigEndian.Uint32(frame)) }
