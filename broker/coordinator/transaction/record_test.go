package transaction

import (
	"encoding/hex"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

var sampleState = state{
	status: prepareCommit, version: ProtocolV2, timeoutMillis: 60_000, current: Producer{7, MaxEpoch + 1}, previous: Producer{7, MaxEpoch},
	nextID: 8, partitions: []Partition{{"a", 0}, {"a", 2}}, startedAt: 5, updatedAt: 6,
}

// The expected bytes are model-derived from Kafka's TransactionLogValue schema.
func TestRecordFormat(t *testing.T) {
	want := strings.Join([]string{
		"0000", "000178", // key
		"0001", "0000000000000007", "7fff", "0000ea60", "02", // version, producer, timeout, state
		"02", "0261", "03", "00000000", "00000002", "00", // partitions
		"0000000000000006", "0000000000000005", // updated, started
		"04", "00080000000000000007", "01080000000000000008", "02020002", "904e080000000000007ffe", // tags
	}, "")
	if got := hex.EncodeToString(append(encodeKey("x"), sampleState.encode()...)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// FuzzReplay checks that a value that decodes survives a round trip, and that a shard
// loaded from any record can be taken over by a new producer.
func FuzzReplay(f *testing.F) {
	f.Add(encodeKey("x"), sampleState.encode())
	f.Add(encodeKey("x"), sampleState.afterMarkers().encode())
	f.Add(encodeKey("x"), (&kmsg.TxnMetadataValue{State: ongoing, Topics: []kmsg.TxnMetadataValueTopic{{Topic: "t", Partitions: []int32{1, 1}}}}).AppendTo(nil))
	f.Add([]byte{0, 1}, []byte{})
	f.Fuzz(func(t *testing.T, key, value []byte) {
		if st, err := decodeState(value); err == nil {
			if again, err := decodeState(st.encode()); err != nil || !reflect.DeepEqual(again, st) {
				t.Fatalf("%+v became %+v: %v", st, again, err)
			}
		}
		h := newHarness(t)
		h.lastID = 0x5eed_0000_5eed // not in the log
		h.log, h.committed = []codec.Entry{{Record: record.Record{Key: key, Value: value}}}, 1
		h.failOver(0)
		got := noProducer
		h.request(initRequest("x", noProducer, 5, 1000), func(resp kmsg.Response) { _, got = outcome(resp) })
		if h.settle(); got.ID < 0 || got.Epoch < 0 {
			t.Fatalf("InitProducerId returned %v", got)
		}
	})
}
