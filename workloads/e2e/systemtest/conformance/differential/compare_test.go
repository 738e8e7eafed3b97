package differential

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestCompare(t *testing.T) {
	type topic = kmsg.MetadataResponseTopic
	topics := func(topics ...topic) kmsg.Response { return &kmsg.MetadataResponse{Topics: topics} }
	a, b := new("a"), new("b")
	s := &Sequence{prefix: "cf000000-000001-", symbols: newSymbols()}
	// The cases run in order and share their paired values.
	for _, test := range []struct {
		name        string
		kafka, pawl kmsg.Response
		want        []string
	}{
		{"order", topics(topic{Topic: a}, topic{Topic: b}), topics(topic{Topic: b}, topic{Topic: a}), nil},
		{"new ids", topics(topic{Topic: a, TopicID: [16]byte{1}}), topics(topic{Topic: a, TopicID: [16]byte{2}}), nil},
		{"changed id", topics(topic{Topic: a, TopicID: [16]byte{1}}), topics(topic{Topic: a, TopicID: [16]byte{3}}), []string{"Metadata.Topics.TopicID [a] 0100 0300"}},
		{"reused id", topics(topic{Topic: b, TopicID: [16]byte{4}}), topics(topic{Topic: b, TopicID: [16]byte{2}}), []string{"Metadata.Topics.TopicID [b] 0400 0200"}},
		{"sentinel id", topics(topic{Topic: b, TopicID: [16]byte{5}}), topics(topic{Topic: b}), []string{"Metadata.Topics.TopicID [b] 0500 0000"}},
		{"error", topics(topic{Topic: a, IsInternal: true}), topics(topic{Topic: a, ErrorCode: 3}), []string{"Metadata.Topics.ErrorCode [a] NONE UNKN"}},
		{"repetition", topics(topic{Topic: a}), topics(topic{Topic: a}, topic{Topic: a}), []string{"Metadata.Topics [a] abse {Top"}},
		{"null", topics([]topic{}...), topics(), []string{"Metadata.Topics [] [] null"}},
		{"other sequence", topics(topic{Topic: new("cf000000-000002-a")}), topics(), nil},
		{"own sequence", topics(topic{Topic: new(s.Name("a"))}), topics(), []string{"Metadata.Topics [cf000000-000001-a] {Top abse"}},
		{"closed", nil, topics(), []string{"Metadata [] clos resp"}},
	} {
		c := comparison{symbols: s.symbols, isForeign: s.isForeign}
		c.compareResponses("Metadata", test.kafka, test.pawl)
		var got []string
		for _, d := range c.differences {
			got = append(got, fmt.Sprintf("%s %v %.4s %.4s", d.Field, d.Keys, d.Kafka, d.Pawl))
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
	req := &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{TopicID: [16]byte{1}}, {TopicID: [16]byte{9}}}}
	want := []kmsg.MetadataRequestTopic{{TopicID: [16]byte{2}}, {TopicID: [16]byte{9}}}
	if got := s.translateForPawl(req).(*kmsg.MetadataRequest).Topics; !reflect.DeepEqual(got, want) {
		t.Errorf("translated to %v, want %v", got, want)
	}
}

func TestGaps(t *testing.T) {
	r := newReport([]kmsg.ApiVersionsResponseApiKey{{ApiKey: kmsg.Heartbeat.Int16(), MaxVersion: 2}}, []Rule{{Name: "used"}, {Name: "unused"}})
	r.addRequest(&kmsg.HeartbeatRequest{Version: 1}, true)
	r.addKnown("used")
	if got, want := r.CoverageGaps(), []string{"Heartbeat was never compared in versions [0 2]", "rule unused explained no difference"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
