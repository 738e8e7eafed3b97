package partition

import (
	"cmp"
	"fmt"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

var (
	errNullKey       = fmt.Errorf("%w: a compacted topic takes no record without a key", wire.ErrInvalidRecord)
	errInternal      = fmt.Errorf("%w: only brokers write to it", metadata.ErrInvalidTopic)
	errTransactional = fmt.Errorf("%w: the broker has no transactions", wire.ErrInvalidTxnState)
)

// checkWritable returns an error unless the partition accepts appends now.
func (p *Partition) checkWritable(level acks) error {
	switch {
	case p.offline != nil:
		return p.offline
	case !p.replica.Leads():
		return replica.ErrNotLeader
	case level == acksAll && p.replica.UnderMinISR():
		return wire.ErrNotEnoughReplicas
	}
	return nil
}

// validate makes the checks that do not depend on producer state. The broker's own
// writes are exempt from the topic's limits.
func (p *Partition) validate(r *produce, e wire.ProduceEntry, at Moment) error {
	if err := cmp.Or(p.checkWritable(r.acks), e.Err); err != nil {
		return err
	}
	if err := checkTopicLimits(&p.topic.Config, e, at.Wall); err != nil && !r.own {
		return err
	}
	if r.transactional || e.Batch.Transactional() {
		return errTransactional
	}
	return nil
}

// checkTopicLimits checks a batch against its topic's configuration.
func checkTopicLimits(c *metadata.TopicConfig, e wire.ProduceEntry, wall record.Timestamp) error {
	if n := int64(len(e.Batch)); n > int64(c.MaxMessageBytes) {
		return fmt.Errorf("%w: batch of %d bytes, max.message.bytes is %d", wire.ErrMessageTooLarge, n, c.MaxMessageBytes)
	}
	if c.Compact && e.Facts.NullKey >= 0 {
		return errNullKey
	}
	if c.TimestampType == metadata.LogAppendTime || e.Facts.MinTimestamp == record.NoTimestamp {
		return nil
	}
	// Neither difference overflows, because the limits and the broker's time are not
	// negative.
	if least := int64(wall) - c.TimestampBeforeMax; int64(e.Facts.MinTimestamp) < least {
		return fmt.Errorf("%w: %d is more than %d ms before the broker's time", wire.ErrInvalidTimestamp, e.Facts.MinTimestamp, c.TimestampBeforeMax)
	}
	if e.Facts.MaxTimestamp > wall && int64(e.Facts.MaxTimestamp-wall) > c.TimestampAfterMax {
		return fmt.Errorf("%w: %d is more than %d ms after the broker's time", wire.ErrInvalidTimestamp, e.Facts.MaxTimestamp, c.TimestampAfterMax)
	}
	return nil
}
