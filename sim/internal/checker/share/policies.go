package share

import (
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// sourcePolicy is what the settings of a topic have been so far, as far as they decide whether the default dead letters
// of its records are copies. A node may still act on any of those settings.
type sourcePolicy struct {
	everLimited     bool // it was compacted, tiered or limited in size at some time
	alwaysCompacted bool
}

// TopicConfigured records the settings of a new or changed topic.
func (c *Checker) TopicConfigured(id metadata.TopicID, configs []metadata.Config) {
	isCompacted, boundsDisk := false, false
	for _, s := range configs {
		isCompacted = isCompacted || s.Name == "cleanup.policy" && strings.Contains(s.Value, "compact")
		boundsDisk = boundsDisk || s.Name == "retention.bytes" && s.Value != "-1" || s.Name == "remote.storage.enable" && s.Value == "true"
	}
	before, isKnown := c.policies[id]
	c.policies[id] = sourcePolicy{
		everLimited:     before.everLimited || isCompacted || boundsDisk,
		alwaysCompacted: isCompacted && (before.alwaysCompacted || !isKnown),
	}
}

// QueueLimited records that a default dead-letter topic may be limited in size, in which case it gets no copies.
func (c *Checker) QueueLimited() { c.queueEverLimited = true }
