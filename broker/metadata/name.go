package metadata

import (
	"fmt"
	"math"
	"strings"
	"unicode/utf16"
)

// MaxTopicName is the maximum length of a topic name in bytes. It leaves room for a
// partition number in a file name.
const MaxTopicName = 249

// The internal topics, which coordinators write.
const (
	ConsumerOffsets  = "__consumer_offsets"
	TransactionState = "__transaction_state"
	ShareGroupState  = "__share_group_state"
	Schemas          = "__pawl_schemas"
)

// IsInternal reports whether name is an internal topic. Metadata responses mark such
// topics, and consumers exclude them from pattern subscriptions.
func IsInternal(name string) bool {
	return name == ConsumerOffsets || name == TransactionState || name == ShareGroupState || name == Schemas
}

// GroupPartition returns the partition of __consumer_offsets that a group maps to, given
// the topic's partition count. As in Kafka, it uses the absolute value of Java's
// String.hashCode, which is computed over UTF-16 code units. The same hash maps a transactional id to its
// partition of __transaction_state.
func GroupPartition(group string, partitions int32) int32 {
	h := int32(0)
	for _, unit := range utf16.Encode([]rune(group)) {
		h = 31*h + int32(unit)
	}
	// This value has no absolute value in 32 bits. Kafka maps it to 0.
	if h == math.MinInt32 {
		return 0
	}
	return max(h, -h) % partitions
}

// ValidateTopicName returns an ErrInvalidTopic with the reason if name is illegal. It
// does not check whether the name is in use.
func ValidateTopicName(name string) error {
	switch {
	case name == "":
		return fmt.Errorf("%w: the name is empty", ErrInvalidTopic)
	case name == "." || name == "..":
		return fmt.Errorf("%w: %q is not allowed", ErrInvalidTopic, name)
	case len(name) > MaxTopicName:
		return fmt.Errorf("%w: %d characters; the limit is %d", ErrInvalidTopic, len(name), MaxTopicName)
	}
	for i := range len(name) {
		if !isLegalNameByte(name[i]) {
			return fmt.Errorf("%w: %q contains characters other than ASCII letters, digits, '.', '_' and '-'", ErrInvalidTopic, name)
		}
	}
	return nil
}

func isLegalNameByte(c byte) bool {
	isLetter := ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
	isDigit := '0' <= c && c <= '9'
	return isLetter || isDigit || c == '.' || c == '_' || c == '-'
}

// collisionKey replaces '.' with '_', as metric names do. No two topics of a cluster have the
// same collision key.
func collisionKey(name string) string { return strings.ReplaceAll(name, ".", "_") }
