package partition

// This file answers the tagged fields of ListOffsets that ask how far groups without a commit have read.

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/monitor/grouplag"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/wire"
)

// SetLastPositions gives ListOffsets the positions that the consumer-lag alert assumes where a fetch offset is unknown.
func (t *Table) SetLastPositions(lookUp func(group grouplag.Group, topic string, index int32) int64) {
	t.listOffsets.lastPosition = lookUp
}

func (h *listOffsetsHandler) listPositions(list *pendingListOffsets, p *local.Partition, request, response *kmsg.Tags) {
	consumers, ok := wire.GetTagBytes(request, grouplag.Tag)
	if !ok {
		return
	}
	groups, _ := wire.GetTagBytes(request, grouplag.GroupsTag)
	var positions []byte
	for at := 0; at+8 <= len(consumers) && list.consumers < grouplag.MaxReaders; at += 8 {
		position := h.table.FetchOffset(binary.BigEndian.Uint64(consumers[at:]), p.LogID())
		if position == grouplag.Unknown && at+8 <= len(groups) && h.lastPosition != nil {
			last := h.lastPosition(grouplag.Group(binary.BigEndian.Uint64(groups[at:])), p.Topic.Name, p.LogID().Partition)
			// The last position gives a lower bound of the lag, so a lag of 0 would claim more than is known.
			if last < int64(p.Replica.HighWatermark()) {
				position = last
			}
		}
		positions = binary.BigEndian.AppendUint64(positions, uint64(position))
		list.consumers++
	}
	response.Set(grouplag.Tag, positions)
}
