package offsets

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/link/linkwire"
	"github.com/pawlbroker/pawl/storage/record"
)

// copiedByLink is the expireTime of an offset that a cluster link has committed. It expires like one with NoTimestamp.
const copiedByLink record.Timestamp = -2

var errLocalCommit = fmt.Errorf("%w: a client of this cluster has committed the offset", metadata.ErrPolicyViolation)

// checkLinkCommit returns an error unless a link may commit a group's offset of a partition.
func (s *Store) checkLinkCommit(fence linkwire.Fence, group string, t *metadata.Topic, index int32) error {
	if err := fence.CheckTopic(t); err != nil {
		return err
	}
	o := s.byGroup[group]
	if c := o.get(t.Name, index); c != nil && c.belongsTo(t) && c.expireTime != copiedByLink || o.hasPendingOffset(t.Name, index) {
		return errLocalCommit
	}
	return nil
}
