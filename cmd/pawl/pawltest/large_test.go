package pawltest_test

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
)

func largeClient(t *testing.T, c *pawltest.Cluster, opts ...kgo.Opt) (context.Context, *kgo.Client) {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(c.Addrs()...), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("large"),
		kgo.ProducerBatchMaxBytes(1<<30), kgo.BrokerMaxWriteBytes(1<<30), kgo.BrokerMaxReadBytes(1<<30),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.ProduceRequestTimeout(time.Minute))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	return ctx, client
}

func TestLargeRecordsAreReplicatedAndSurviveARestart(t *testing.T) {
	c := pawltest.Start(t, pawltest.Nodes(3), pawltest.Set("message.max.bytes", "100001200"), pawltest.Set("min.insync.replicas", "3"))
	value := bytes.Repeat([]byte("0123456789"), 9_000_000)
	codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.Lz4Compression()}
	for _, codec := range codecs {
		ctx, producer := largeClient(t, c, kgo.ProducerBatchCompression(codec))
		if err := producer.ProduceSync(ctx, &kgo.Record{Value: value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	c.Restart()
	ctx, consumer := largeClient(t, c, kgo.ConsumeTopics("large"))
	for read := 0; read < len(codecs); {
		records := consumer.PollFetches(ctx).Records()
		if ctx.Err() != nil {
			t.Fatalf("read %d records: %v", read, ctx.Err())
		}
		for _, r := range records {
			if !bytes.Equal(r.Value, value) || (r.Attrs.CompressionType() != 0) != (read == 1) {
				t.Fatalf("record %d has %d bytes and codec %d", read, len(r.Value), r.Attrs.CompressionType())
			}
			read++
		}
	}
}

// The error of a batch that decompresses to too much advises socket.request.max.bytes.
func TestRequestSizeRaisesTheDecompressionLimit(t *testing.T) {
	for size, want := range map[string]error{"1048576": kerr.MessageTooLarge, "209715200": nil} {
		c := pawltest.Start(t, pawltest.Nodes(1), pawltest.Set("socket.request.max.bytes", size))
		ctx, producer := largeClient(t, c, kgo.ProducerBatchCompression(kgo.Lz4Compression()))
		if err := producer.ProduceSync(ctx, &kgo.Record{Value: make([]byte, 101<<20)}).FirstErr(); !errors.Is(err, want) {
			t.Errorf("socket.request.max.bytes=%s: got %v, want %v", size, err, want)
		}
	}
}

func TestGroupMetadataFollowsTheMessageSize(t *testing.T) {
	c := pawltest.Start(t, pawltest.Nodes(1), pawltest.Set("message.max.bytes", "33554432"))
	ctx, client := largeClient(t, c)
	join := &kmsg.JoinGroupRequest{
		Group: "g", SessionTimeoutMillis: 120_000, RebalanceTimeoutMillis: 120_000, ProtocolType: "test",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "p"}},
	}
	joined, err := join.RequestWith(ctx, client)
	if err == nil && joined.ErrorCode == kerr.MemberIDRequired.Code {
		join.MemberID = joined.MemberID
		joined, err = join.RequestWith(ctx, client)
	}
	if err != nil || joined.ErrorCode != 0 {
		t.Fatalf("JoinGroup: %+v, %v", joined, err)
	}
	sync := &kmsg.SyncGroupRequest{
		Group: "g", Generation: joined.Generation, MemberID: joined.MemberID, ProtocolType: &join.ProtocolType, Protocol: joined.Protocol,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: make([]byte, 20<<20)}},
	}
	for range 2 { // the second time from the log
		synced, err := sync.RequestWith(ctx, client)
		if err != nil {
			t.Fatal(err)
		}
		if synced.ErrorCode != 0 || len(synced.MemberAssignment) != 20<<20 {
			t.Fatalf("SyncGroup returned %d bytes and %v", len(synced.MemberAssignment), kerr.ErrorForCode(synced.ErrorCode))
		}
		c.Restart()
	}
}

// The error of a large request that is not a Produce advises pawl.memory.max.
func TestRequestMemoryRaisesTheSizeOfOtherRequests(t *testing.T) {
	ctx, client := largeClient(t, pawltest.Start(t, pawltest.Nodes(1), pawltest.Set("pawl.memory.max", "512MiB")))
	join := &kmsg.JoinGroupRequest{
		Group: "g", SessionTimeoutMillis: 120_000, RebalanceTimeoutMillis: 120_000, ProtocolType: "test",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "p", Metadata: make([]byte, 6<<20)}},
	}
	if joined, err := join.RequestWith(ctx, client); err != nil || joined.ErrorCode != kerr.MemberIDRequired.Code {
		t.Errorf("got %+v, %v", joined, err)
	}
}
