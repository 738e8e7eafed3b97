package metadata

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// CheckConnectionLimits returns an ErrInvalidRequest if no client could connect, not even
// to raise the limit.
func (b BrokerConfig) CheckConnectionLimits() error {
	if b.Int("max.connections.per.ip") == 0 && !strings.Contains(b.Text("max.connections.per.ip.overrides"), ":") {
		return fmt.Errorf("%w: max.connections.per.ip can be 0 only with max.connections.per.ip.overrides", ErrInvalidRequest)
	}
	return nil
}

// checkHostCounts checks a list of host:count. An IPv6 host has colons of its own.
func checkHostCounts(value string) error {
	for item := range strings.SplitSeq(value, ",") {
		item = strings.TrimSpace(item)
		if item == "" {
			continue
		}
		colon := strings.LastIndexByte(item, ':')
		_, err := strconv.ParseUint(strings.TrimSpace(item[colon+1:]), 10, 31)
		if colon < 1 || err != nil {
			return errors.New("want host:count, separated by commas")
		}
	}
	return nil
}
