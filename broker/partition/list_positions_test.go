package partition

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/monitor/grouplag"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// The log has two records. One consumer has fetched from offset 0, and the last position of each group is its number.
func TestListOffsetsReportsThePositionsOfReaders(t *testing.T) {
	const stopped, unknown = 0, grouplag.Unknown
	fetching := int64(grouplag.ConsumerOf("", ""))
	list := func(values ...int64) (b []byte) {
		for _, v := range values {
			b = binary.BigEndian.AppendUint64(b, uint64(v))
		}
		return b
	}
	for name, c := range map[string]struct {
		consumers, groups, want []byte
		noMonitor               bool
	}{
		"a fetch offset has precedence": {consumers: list(fetching, stopped), groups: list(1, 1), want: list(0, 1)},
		"a lag of 0 is not assumed":     {consumers: list(stopped), groups: list(2), want: list(unknown)},
		"no monitor":                    {consumers: list(stopped), groups: list(1), want: list(unknown), noMonitor: true},
		"no groups":                     {consumers: list(stopped), want: list(unknown)},
		"a truncated group":             {consumers: list(stopped), groups: list(1)[:7], want: list(unknown)},
		"a truncated consumer":          {consumers: list(fetching, fetching)[:15], want: list(0)},
		"too many readers": {
			consumers: bytes.Repeat(list(stopped), grouplag.MaxReaders+1), want: bytes.Repeat(list(unknown), grouplag.MaxReaders),
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSingle(t)
			if !c.noMonitor {
				s.table.SetLastPositions(func(group grouplag.Group, _ string, _ int32) int64 { return int64(group) })
			}
			s.produce("k", record.Options{})
			s.produce("k", record.Options{})
			s.consume(0, kmsg.FetchRequest{SessionEpoch: -1})
			s.run()

			p := kmsg.ListOffsetsRequestTopicPartition{Timestamp: latestTimestamp, CurrentLeaderEpoch: -1}
			p.UnknownTags.Set(grouplag.Tag, c.consumers)
			p.UnknownTags.Set(grouplag.GroupsTag, c.groups)
			req := &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{
				{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}},
			}}
			var out Output
			s.table.ListOffsets(wire.Caller{}, &wire.Request{Body: req, Peer: wire.NoPeer}, s.at, &out)
			resp := out.Replies[0].Response.Body.(*kmsg.ListOffsetsResponse)
			if got, _ := wire.GetTagBytes(&resp.Topics[0].Partitions[0].UnknownTags, grouplag.Tag); !bytes.Equal(got, c.want) {
				t.Errorf("got %d positions that begin with %.16x, want %d with %.16x", len(got)/8, got, len(c.want)/8, c.want)
			}
		})
	}
}
