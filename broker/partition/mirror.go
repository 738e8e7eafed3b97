package partition

// A read-only mirror accepts Produce and DeleteRecords only from its cluster link, whose appends are like those of a
// restore. A request with a stale linkwire.Position is FENCED_LEADER_EPOCH, and one from a client POLICY_VIOLATION.

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
)

var errMirrored = fmt.Errorf("%w: the topic is a read-only mirror until pawl link promote or pawl link failover", metadata.ErrPolicyViolation)

// checkLink reports whether req is from a link, and returns an error if links forbid it to change p. tags are those of
// p in the request.
func checkLink(c *local.Catalog, p *local.Partition, req kmsg.Request, tags *kmsg.Tags) (fromLink bool, err error) {
	fence, fromLink := linkwire.FenceOf(req)
	switch at := linkwire.PositionOf(tags); {
	case fromLink && at.Topic != p.Topic.ID:
		err = fmt.Errorf("%w: the position is in another topic", metadata.ErrFencedLeaderEpoch)
	case fromLink:
		err = fence.CheckPosition(c.Image, p.Index, at)
	case p.Topic.Config.Mirrored:
		err = errMirrored
	}
	return fromLink, err
}
