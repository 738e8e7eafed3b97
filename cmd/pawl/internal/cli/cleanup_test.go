package cli

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage/record"
)

// scripted starts a fake broker with the topic "orders". Where respond returns a
// response, that replaces the broker's own.
func scripted(t *testing.T, respond func(kmsg.Request) kmsg.Response) pawl {
	t.Helper()
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	c.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		resp := respond(req)
		return resp, nil, resp != nil
	})
	return pawl{t, c.ListenAddrs()[0]}
}

func TestConsumeEndsOnCompactedTail(t *testing.T) {
	// Offset 0 has a record; compaction has left an empty batch at 1 and at 2.
	p := scripted(t, func(req kmsg.Request) kmsg.Response {
		fetch, ok := req.(*kmsg.FetchRequest)
		if !ok || len(fetch.Topics) == 0 {
			return nil
		}
		topic := fetch.Topics[0]
		offset := record.Offset(topic.Partitions[0].FetchOffset)
		if offset == 0 || offset == 3 {
			fetch.SessionEpoch, fetch.MaxBytes = -1, 1 // no session, one batch
			return nil
		}
		part := kmsg.NewFetchResponseTopicPartition()
		part.HighWatermark, part.RecordBatches = 3, record.Gap(offset, offset+1, 0)
		return &kmsg.FetchResponse{Version: fetch.Version, Topics: []kmsg.FetchResponseTopic{
			{Topic: topic.Topic, TopicID: topic.TopicID, Partitions: []kmsg.FetchResponseTopicPartition{part}},
		}}
	})
	p.ok("kept\n", "produce", "orders")
	p.ok("removed\nremoved\n", "produce", "orders")
	if got := p.ok("", "consume", "orders", "--until-end", "--timeout", "1m"); got != "kept\n" {
		t.Errorf("got %q, want only the kept record", got)
	}
}

func TestProduceNamesFullDisk(t *testing.T) {
	p := scripted(t, func(req kmsg.Request) kmsg.Response {
		switch req := req.(type) {
		case *kmsg.ProduceRequest:
			return &kmsg.ProduceResponse{Version: req.Version, Topics: []kmsg.ProduceResponseTopic{{
				Topic: req.Topics[0].Topic, TopicID: req.Topics[0].TopicID,
				Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: kerr.KafkaStorageError.Code}},
			}}}
		case *kmsg.DescribeLogDirsRequest:
			return &kmsg.DescribeLogDirsResponse{Version: req.Version, Dirs: []kmsg.DescribeLogDirsResponseDir{{Dir: "data", TotalBytes: 1 << 30}}}
		}
		return nil
	})
	code, _, text := p.run("a line\n", "produce", "orders", "--timeout", "2s")
	if code != ExitFailure || !strings.Contains(text, "disk full on node 0 (data)") || !strings.Contains(text, "pawl.disk.max.bytes") {
		t.Errorf("exit %d: %s", code, text)
	}
}
