package metrics

import (
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"
)

// processCollector collects the standard go_ and process_ metrics.
type processCollector struct{ registry *prometheus.Registry }

func newProcessCollector() *processCollector {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return &processCollector{registry}
}

// write writes the Go runtime, process and block I/O metrics. It returns the CPU time that the process
// has used.
func (p *processCollector) write(w *writer) (cpu time.Duration) {
	families, _ := p.registry.Gather() // returns what it could collect
	for _, f := range families {
		expfmt.MetricFamilyToText(w.out, f)
		if f.GetName() == "process_cpu_seconds_total" {
			cpu = time.Duration(f.GetMetric()[0].GetCounter().GetValue() * float64(time.Second))
		}
	}
	stats, _ := os.ReadFile("/proc/self/io") // only on Linux with I/O accounting
	for _, field := range []string{"read_bytes", "write_bytes"} {
		w.gauge("kafka_server_kafkaserver_linux_disk_"+field, "Block I/O of the process: "+field+" in /proc/self/io.")
		var bytes int64
		_, rest, _ := strings.Cut(string(stats), "\n"+field+":")
		if _, err := fmt.Sscan(rest, &bytes); err == nil {
			w.writeInt("", bytes)
		}
	}
	return cpu
}
