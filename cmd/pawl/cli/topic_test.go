package cli

import (
	"strings"
	"testing"
)

func TestTopicConfigTakesUnsetAndDelete(t *testing.T) {
	p := cluster(t)
	p.ok("", "topic", "create", "t", "--config", "retention.ms=12345", "--config", "retention.bytes=12345")
	p.ok("", "topic", "config", "t", "--unset", "retention.ms", "--delete", "retention.bytes")
	if got := p.ok("", "topic", "config", "t"); strings.Contains(got, "12345") {
		t.Errorf("a value is still set:\n%s", got)
	}
}
