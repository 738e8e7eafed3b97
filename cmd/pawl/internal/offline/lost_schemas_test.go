package offline

import (
	"io"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
)

func TestPlansWarnOfLostSchemas(t *testing.T) {
	for _, topic := range []string{metadata.Schemas, "orders"} {
		for name, plan := range map[string]interface{ describe(io.Writer) }{
			"offline":       &quorumPlan{Offline: []offlinePartition{{Topic: topic}}},
			"lost offsets":  &logsPlan{Partitions: []partitionLoss{{Topic: topic, Lost: []offsetRange{{1, 2}}, Rebuilt: true}}},
			"unknown end":   &logsPlan{Partitions: []partitionLoss{{Topic: topic, EndUnknown: true, Rebuilt: true}}},
			"without files": &logsPlan{WithoutFiles: []string{topic + "-0"}},
		} {
			var out strings.Builder
			plan.describe(&out)
			if warns := strings.Contains(out.String(), "--only-schemas"); warns != (topic == metadata.Schemas) {
				t.Errorf("%s, %s:\n%s", topic, name, &out)
			}
		}
	}
}
