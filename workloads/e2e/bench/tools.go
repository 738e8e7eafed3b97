//go:build linux

package main

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
	"github.com/pawlbroker/pawl/workloads/load"
)

// This file has the drivers that run Kafka's own Java performance tools.

// The summary lines of Kafka's tools.
var (
	// Records, records per second and the p99 in milliseconds. Only the last line has percentiles.
	producerSummary = regexp.MustCompile(`(\d+) records sent, ([\d.]+) records/sec.* (\d+) ms 99th`)
	// Records, and milliseconds of fetching, which excludes joining the group.
	consumerSummary = regexp.MustCompile(`(?m), (\d+), [\d.]+, -?\d+, (\d+), [\d.]+, [\d.]+$`)
	// The tool rounds its percentiles down to whole milliseconds, so only the mean is used.
	latencySummary = regexp.MustCompile(`Avg latency: ([\d.]+) ms`)
)

// runTool runs one of Kafka's tools against the topic, and returns the numbers that
// summary captures in its output.
func (t *topic) runTool(ctx context.Context, class string, records int64, summary *regexp.Regexp, args ...string) ([]float64, error) {
	cmd := exec.CommandContext(ctx, "java", slices.Concat([]string{
		"-Xmx512M", "-Duser.language=en", "-Duser.country=US", "-cp", t.options.kafkaClassPath, "org.apache.kafka.tools." + class,
		"--bootstrap-server", t.deployment.Nodes[0].Addr, "--topic", t.name, "--num-records", fmt.Sprint(records),
	}, args)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	output, err := cmd.CombinedOutput()
	match := summary.FindSubmatch(output)
	if err != nil || match == nil {
		return nil, fmt.Errorf("%s failed (%v): %s", class, cmd.ProcessState, output[max(0, len(output)-500):])
	}
	numbers := make([]float64, len(match)-1)
	for i := range numbers {
		if numbers[i], err = strconv.ParseFloat(string(match[i+1]), 64); err != nil {
			return nil, err
		}
	}
	return numbers, nil
}

func toolResult(records, seconds float64) load.Result {
	return load.Result{Records: int64(records), Bytes: int64(records) * recordBytes, Elapsed: time.Duration(seconds * float64(time.Second))}
}

// producerPerf writes --data-mib with kafka-producer-perf-test, without throttling.
func producerPerf(ctx context.Context, t *topic) (results.Sample, error) {
	var p99 float64
	s, _, err := t.meterProduce(ctx, func() (load.Result, error) {
		numbers, err := t.runTool(ctx, "ProducerPerformance", t.options.dataMiB<<20/recordBytes, producerSummary,
			"--record-size", fmt.Sprint(recordBytes), "--throughput", "-1")
		if err != nil {
			return load.Result{}, err
		}
		records, recordsPerSecond := numbers[0], numbers[1]
		p99 = numbers[2]
		return toolResult(records, records/recordsPerSecond), nil
	})
	if err == nil {
		s[results.AckP99] = p99
	}
	return s, err
}

// consumerPerf reads the whole topic with kafka-consumer-perf-test.
func consumerPerf(ctx context.Context, t *topic) (results.Sample, error) {
	s, _, err := t.meter(ctx, reading, func() (load.Result, error) {
		numbers, err := t.runTool(ctx, "ConsumerPerformance", t.ackedRecords, consumerSummary,
			"--timeout", fmt.Sprint(t.options.timeout.Milliseconds()))
		if err != nil {
			return load.Result{}, err
		}
		records, millis := numbers[0], numbers[1]
		if int64(records) != t.ackedRecords {
			return load.Result{}, fmt.Errorf("consumed %.0f records of %d", records, t.ackedRecords)
		}
		return toolResult(records, millis/1000), nil
	})
	return s, err
}

// javaLatency sends one record for each millisecond of --latency-duration.
func javaLatency(ctx context.Context, t *topic) (results.Sample, error) {
	records := max(t.options.latencyDuration.Milliseconds(), 1)
	numbers, err := t.runTool(ctx, "EndToEndLatency", records, latencySummary,
		"--producer-acks", "all", "--record-size", fmt.Sprint(recordBytes))
	if err != nil {
		return nil, err
	}
	return results.Sample{results.MeanRoundTrip: numbers[0]}, t.verifyAcknowledged(ctx, records)
}
