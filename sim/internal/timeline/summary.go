package timeline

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

// This file decodes Kafka messages and summarizes each in one line for the timeline.

// peerRequest returns an empty request and its name for one of pawl's own inter-node APIs,
// or nil for any other key.
func peerRequest(key int16) (kmsg.Request, string) {
	for _, req := range []kmsg.Request{
		&wire.PeerHello{}, &wire.QuorumMessages{}, &wire.Progress{}, &wire.LeaderCheck{},
		&wire.HealthReport{}, &wire.Repair{}, &wire.AlterRemoteLog{},
	} {
		if req.Key() == key {
			return req, reflect.TypeOf(req).Elem().Name()
		}
	}
	return nil, ""
}

// readRequest decodes as much as it can of a request frame without its length prefix.
func readRequest(frame []byte) (req kmsg.Request, kind string, correlation int32) {
	r := kbin.Reader{Src: frame}
	key, version := r.Int16(), r.Int16()
	correlation = r.Int32()
	r.NullableString() // client id
	req, kind = peerRequest(key)
	if req == nil {
		req, kind = kmsg.RequestForKey(key), kmsg.NameForKey(key)
	}
	if req == nil {
		return nil, kind, correlation
	}
	req.SetVersion(version)
	if req.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	_ = req.ReadFrom(r.Src) // the receiver reports malformed requests
	return req, kind, correlation
}

// readResponse decodes the response to a request from a frame without its length prefix.
func readResponse(req kmsg.Request, frame []byte) kmsg.Response {
	resp := req.ResponseKind()
	r := kbin.Reader{Src: frame}
	r.Int32() // correlation id
	// The header of an ApiVersions response has no tagged fields, even in flexible versions.
	if resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16() {
		kmsg.SkipTags(&r)
	}
	_ = resp.ReadFrom(r.Src)
	return resp
}

// fieldFormats gives the format of each request or response field that appears in a
// summary. Negative numbers and MaxInt64 mean "none" and are omitted.
var fieldFormats = map[string]string{
	"Group": "group %s", "MemberID": "member %s", "Generation": "generation %d", "MemberEpoch": "member epoch %d",
	"FetchOffset": "from %d", "Offset": "offset %d", "BaseOffset": "acknowledged at offset %d", "HighWatermark": "high watermark %d", "Durable": "synced to %d",
	"Leader": "leader n%d", "LeaderID": "leader %v", "LeaderEpoch": "in epoch %d",
	"CurrentMetadataOffset": "metadata offset %d", "IsFenced": "fenced", "WantShutdown": "shutting down", "Refused": "rejected: %s",
	"LastFetchedEpoch": "after epoch %d", "CurrentLeaderEpoch": "in epoch %d", "PreviousBrokerEpoch": "after a clean shutdown in broker epoch %d",
	"ValidateOnly": "validate only", "Reply": "reply", "ResourceName": "%s", "Name": "%s", "Value": "= %s", "LowWatermark": "log start %d",
}

// summary builds a one-line description of a request or response, as a list of phrases such as "from 7".
// While it walks the message, topic is the name of the last topic seen, to which the partition numbers
// that follow belong. partitions collects their indexes in Timeline.Partitions.
type summary struct {
	recorder      *Recorder
	isListOffsets bool // the message is a ListOffsets request
	topic         string
	partitions    []int
	phrases       []string
}

// maxPhrases limits a summary's length. Messages about many partitions are repetitive.
const maxPhrases = 48

func (s *summary) addf(format string, args ...any) {
	if len(s.phrases) < maxPhrases {
		s.phrases = append(s.phrases, fmt.Sprintf(format, args...))
	}
}

func (s *summary) String() string {
	text := strings.Join(s.phrases, " ")
	if len(s.partitions) == 0 && s.topic != "" {
		text = strings.TrimSpace("topic " + s.topic + " " + text)
	}
	if len(s.phrases) == maxPhrases {
		text += " …"
	}
	return text
}

// addPartition begins the phrases about a partition of the current topic. A comma separates them from
// those of the previous partition.
func (s *summary) addPartition(index int32) {
	name := fmt.Sprintf("%s-%d", s.topic, index)
	if len(s.partitions) > 0 {
		s.phrases[len(s.phrases)-1] += ","
	}
	s.include(s.recorder.Partition(name))
	s.addf("%s", name)
}

// include adds a partition index to those that the message concerns.
func (s *summary) include(partition int) {
	if partition >= 0 && !slices.Contains(s.partitions, partition) {
		s.partitions = append(s.partitions, partition)
	}
}

// addValue walks a value by reflection. It selects fields by name, since the APIs use the
// same names for the same things.
func (s *summary) addValue(name string, v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			s.addValue(name, v.Elem())
		}
	case reflect.Struct:
		if d, ok := v.Interface().(kmsg.FetchResponseTopicPartitionDivergingEpoch); ok && d.EndOffset >= 0 {
			s.addf("diverging epoch %d ends at %d", d.Epoch, d.EndOffset)
		}
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() && f.Name != "UnknownTags" {
				s.addValue(f.Name, v.Field(i))
			}
		}
	case reflect.Slice, reflect.Array:
		s.addList(name, v)
	case reflect.String:
		switch {
		case name == "Topic":
			s.topic = v.String()
		case v.Len() > 0 && fieldFormats[name] != "":
			s.addf(fieldFormats[name], v.String())
		}
		if name == "Group" {
			s.include(s.recorder.groupPartition(v.String()))
		}
	case reflect.Bool:
		if v.Bool() && fieldFormats[name] != "" {
			s.addf("%s", fieldFormats[name])
		}
	case reflect.Int16, reflect.Int32, reflect.Int64:
		s.addNumber(name, v.Int())
	}
}

// addNumber describes an integer field with the given name.
func (s *summary) addNumber(name string, n int64) {
	switch {
	case name == "Partition" || name == "Index":
		s.addPartition(int32(n))
	case name == "ErrorCode" && n != 0:
		s.addf("(%v)", wire.ErrorOf(int16(n)))
	case name == "Acks":
		s.addf("acks=%s", strings.Replace(fmt.Sprint(n), "-1", "all", 1))
	case name == "Timestamp" && s.isListOffsets:
		s.addf("%s", map[int64]string{-1: "latest", -2: "earliest", -3: "max timestamp"}[n])
	case strings.HasPrefix(name, "Leader") && n == 0 && name != "LeaderEpoch": // unset; the response has an error
	case fieldFormats[name] != "" && n >= 0 && n < math.MaxInt64:
		s.addf(fieldFormats[name], n)
	}
}

// addList describes a slice or array field. Topic ids, record batches and lists of partitions or replicas
// have their own formats. Other lists are walked element by element.
func (s *summary) addList(name string, v reflect.Value) {
	switch list := v.Interface().(type) {
	case [16]byte:
		s.setTopicByID(list)
	case metadata.TopicID:
		s.setTopicByID(list)
	case []byte:
		if name == "Records" || name == "RecordBatches" {
			s.addRecords(list, name == "Records")
		}
	case []int32:
		switch {
		case name == "Partitions" || name == "PartitionIndexes":
			for _, index := range list {
				s.addPartition(index)
			}
		case (name == "ISR" || name == "Replicas") && len(list) > 0:
			s.addf("%s %v", name, list)
		}
	case []kmsg.CreateTopicsResponseTopicConfig: // every default
	case []kmsg.AlterPartitionRequestTopicPartitionNewEpochISR:
		var isr, epochs []int64
		for _, r := range list {
			isr, epochs = append(isr, int64(r.BrokerID)), append(epochs, r.BrokerEpoch)
		}
		s.addf("ISR %v with broker epochs %v", isr, epochs)
	default:
		for i := range v.Len() {
			s.addValue(name, v.Index(i))
		}
	}
}

func (s *summary) setTopicByID(topic metadata.TopicID) {
	if name := s.recorder.topics[topic]; name != "" {
		s.topic = name
	}
}

// addRecords describes concatenated record batches by their offset range. It stops at the first batch
// that is incomplete or corrupt.
func (s *summary) addRecords(batches []byte, isProduce bool) {
	count, from, next := int32(0), record.Offset(-1), record.Offset(0)
	for b, rest, err := record.Cut(batches); err == nil; b, rest, err = record.Cut(rest) {
		if from < 0 {
			from = b.BaseOffset()
		}
		count += b.Count()
		next = b.NextOffset()
	}
	switch {
	// Batches in a Produce request have no offsets yet, so show only the count.
	case isProduce && count == 1:
		s.addf("with 1 record")
	case isProduce:
		s.addf("with %d records", count)
	case count > 0:
		s.addf("with offsets [%d,%d)", from, next)
	}
}

// summarize returns the partitions that a request or response concerns, and its
// description.
func (c *Recorder) summarize(body any) (partitions []int, text string) {
	s := &summary{recorder: c}
	switch m := body.(type) {
	case *kmsg.ListOffsetsRequest:
		s.isListOffsets = true
	case *wire.QuorumMessages:
		// Shorten the text of each Raft message: replace the list of its entries by their number.
		for _, raw := range m.Messages {
			if q, err := quorum.UnmarshalMessage(raw); err == nil {
				what, entries, _ := strings.Cut(q.String(), " Entries:[")
				words := slices.DeleteFunc(strings.Fields(what), func(w string) bool { return strings.Contains(w, ">") }) // drop "from->to"
				s.addf("%s", strings.Join(words, " "))
				if n := strings.Count(entries, " Entry"); n > 0 {
					s.addf("with %d entries", n)
				}
			}
		}
		return []int{metadataLog}, s.String()
	case *kmsg.EnvelopeRequest:
		inner, kind, _ := readRequest(m.RequestData)
		partitions, text = c.summarize(inner)
		return partitions, strings.TrimSpace(kind + " " + text)
	case nil:
		return nil, ""
	}
	s.addValue("", reflect.ValueOf(body))
	return s.partitions, s.String()
}

// correlationID returns the correlation id of a response frame.
func correlationID(frame []byte) int32 { return int32(binary.BigEndian.Uint32(frame)) }
