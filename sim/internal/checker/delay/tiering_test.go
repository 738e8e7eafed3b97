package delay

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
)

func TestOnlyDisablingTieringMayWaitForAVerification(t *testing.T) {
	for _, c := range []struct {
		name, value string
		waits       bool
	}{{"remote.storage.enable", "false", true}, {"remote.storage.enable", "true", false}, {"remote.log.copy.disable", "false", false}} {
		if disablesTiering(kafka.AlterConfigsRequest(kmsg.ConfigResourceTypeTopic, "t", map[string]string{c.name: c.value}).(*kmsg.IncrementalAlterConfigsRequest)) != c.waits {
			t.Errorf("%s=%s: want a wait of %t", c.name, c.value, c.waits)
		}
	}
}
