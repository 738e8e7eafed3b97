package cli

import (
	"strings"
	"testing"
)

func TestBenchTxnMeasuresAndRemovesItsTopic(t *testing.T) {
	p := cluster(t)
	result := decodeOutput[map[string]float64](p, "bench", "txn", "--duration", "30ms", "--warmup", "0", "--producers", "2")
	for name, value := range result {
		if value <= 0 {
			t.Errorf("%s is %v", name, value)
		}
	}
	if topics := p.ok("", "topic", "list"); len(result) != 6 || strings.Contains(topics, "pawl-bench") {
		t.Errorf("result %v, remaining topics:\n%s", result, topics)
	}
}
