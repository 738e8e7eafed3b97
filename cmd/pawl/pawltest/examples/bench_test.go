package examples

import (
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"testing"
	"time"
)

// BenchmarkMinuteOfFaults measures the CPU time of a process that runs one example, each time with a new seed.
// It needs that process because a benchmark cannot start a bubble.
func BenchmarkMinuteOfFaults(b *testing.B) {
	for _, name := range []string{"ConsumerLosesNothing", "TransactionalProcessor", "KafkaGo", "Sarama"} {
		b.Run(name, func(b *testing.B) {
			var total, worst time.Duration
			for b.Loop() {
				test := exec.Command(os.Args[0], "-test.run", "^Test"+name+"$", "-test.cpu", strconv.Itoa(runtime.GOMAXPROCS(0)))
				if output, err := test.CombinedOutput(); err != nil {
					b.Fatalf("%v\n%s", err, output)
				}
				used := test.ProcessState.UserTime() + test.ProcessState.SystemTime()
				total += used
				worst = max(worst, used)
			}
			b.ReportMetric(total.Seconds()/float64(b.N), "cpu-s/op")
			b.ReportMetric(worst.Seconds(), "max-cpu-s")
		})
	}
}
