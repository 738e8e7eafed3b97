package audit

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	registerDescriber(alterShareOffsets)
	registerDescriber(deleteShareOffsets)
}

func alterShareOffsets(req *kmsg.AlterShareGroupOffsetsRequest, resp *kmsg.AlterShareGroupOffsetsResponse, add addChangeFunc) {
	if resp.ErrorCode != wire.CodeNone {
		add(groupResource, req.GroupID, resp.ErrorCode, "")
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			add(groupResource, req.GroupID, p.ErrorCode, fmt.Sprintf("topic=%s partition=%d", t.Topic, p.Partition))
		}
	}
}

func deleteShareOffsets(req *kmsg.DeleteShareGroupOffsetsRequest, resp *kmsg.DeleteShareGroupOffsetsResponse, add addChangeFunc) {
	if resp.ErrorCode != wire.CodeNone {
		add(groupResource, req.GroupID, resp.ErrorCode, "")
	}
	for _, t := range resp.Topics {
		add(groupResource, req.GroupID, t.ErrorCode, "topic="+t.Topic)
	}
}
