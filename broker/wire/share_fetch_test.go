package wire

import (
	"bytes"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage"
)

func TestShareFetchIsEncodedLikeKmsg(t *testing.T) {
	records := bytes.Repeat([]byte{7}, 200)
	for version := int16(1); version <= 2; version++ {
		want := kmsg.ShareFetchResponse{
			Version: version, ThrottleMillis: 1, AcquisitionLockTimeoutMillis: 2,
			Topics: []kmsg.ShareFetchResponseTopic{{TopicID: [16]byte{3}, Partitions: []kmsg.ShareFetchResponseTopicPartition{
				{
					Partition: 4, ErrorCode: 5, ErrorMessage: new("fetch"), AcknowledgeErrorCode: 6, AcknowledgeErrorMessage: new("ack"),
					CurrentLeader: kmsg.ShareFetchResponseTopicPartitionCurrentLeader{LeaderID: 7, LeaderEpoch: 8}, Records: []byte{},
				},
				{Records: records, AcquiredRecords: []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{{FirstOffset: 9, LastOffset: 10, DeliveryCount: 11}}},
			}}},
			NodeEndpoints: []kmsg.ShareFetchResponseNodeEndpoint{{NodeID: 7, Host: "a", Port: 12, Rack: new("r")}, {Host: "b"}},
		}
		var plain, zeroCopy Frame
		if err := plain.Append(1, &want); err != nil {
			t.Fatal(err)
		}
		if err := zeroCopy.Append(1, &ShareFetchResponse{want, []storage.Region{{}, {Len: int64(len(records))}}}); err != nil {
			t.Fatal(err)
		}
		if got := slices.Insert(zeroCopy.Bytes, zeroCopy.Holes[0].At, records...); !bytes.Equal(got, plain.Bytes) || len(zeroCopy.Holes) != 1 {
			t.Errorf("version %d: got %x, want %x", version, got, plain.Bytes)
		}
	}
}
