package conformance

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestCaseHasDefaultsAndTopicIDs(t *testing.T) {
	cases, err := ParseCases("# comment\nFetch by id {\"Topics\":\n  [{\"TopicID\":\"a\",\"Partitions\":[{\"FetchOffset\":7}]}]}\nFetch {\"Typo\":1}")
	if err != nil {
		t.Fatal(err)
	}
	req, err := cases[0].Request(13, TopicIDs{"a": {1}})
	if err != nil {
		t.Fatal(err)
	}
	topic := req.(*kmsg.FetchRequest).Topics[0]
	if p := topic.Partitions[0]; topic.TopicID != [16]byte{1} || p.FetchOffset != 7 || p.CurrentLeaderEpoch != -1 {
		t.Errorf("got %+v", topic)
	}
	if _, err := cases[1].Request(13, nil); err == nil {
		t.Error("an unknown field was accepted")
	}
}

func TestNormalize(t *testing.T) {
	n := Normalizer{TopicIDs{"a": {1}}, func(field string, errorCode int16) bool { return field == "TopicID" || errorCode != 0 }}
	got := n.Normalize(&kmsg.MetadataResponse{ControllerID: 3, Topics: []kmsg.MetadataResponseTopic{
		{TopicID: [16]byte{1}, Topic: new("a")}, {ErrorCode: 29, Topic: new("b")},
	}})
	if want := "{Topics=[{TOPIC_AUTHORIZATION_FAILED Topic=b} {TopicID=a}]}"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestCompare(t *testing.T) {
	a, b, c, d := Call{"x", "u", 0}, Call{"x", "u", 1}, Call{"x", "u", 2}, Call{"y", "u", 0}
	got := Compare([]Entry{{a, "same"}, {b, "bad"}, {c, "bad"}, {d, "extra"}}, []Entry{{a, "same"}, {b, "good"}, {c, "good"}})
	if want := []Difference{{"x", "bad", "good", []string{"u"}, []int16{1, 2}}, {"y", "extra", "", []string{"u"}, []int16{0}}}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
