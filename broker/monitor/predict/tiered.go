package predict

import (
	"cmp"

	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// A tiered partition's sample has the size of its local log and the limits of its whole log. Each model needs both
// from the same one.

// localLog returns a replica with the limits of its log on disk.
func localLog(p *telemetry.Partition) *telemetry.Partition {
	if p.Remote == nil {
		return p
	}
	local := *p
	local.RetentionMillis, local.RetentionBytes = p.Remote.LocalRetentionMillis, p.Remote.LocalRetentionBytes
	return &local
}

// wholeLog returns a replica with the size and the age of its log in both tiers.
func wholeLog(p *telemetry.Partition) *telemetry.Partition {
	if p.Remote == nil {
		return p
	}
	whole := *p
	whole.SizeBytes, whole.OldestMillis = p.Remote.TotalBytes, cmp.Or(p.Remote.OldestMillis, p.OldestMillis)
	return &whole
}
