package coordinator

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use ShardStatus.
type Glance = ShardStatus

// Deprecated: Use ErrorResponse.
func Refuse(req kmsg.Request, err error) kmsg.Response { return ErrorResponse(req, err) }

// Deprecated: Use ActiveShards.
func (c *Coordinator) Glances(yield func(ShardStatus)) { c.ActiveShards(yield) }
