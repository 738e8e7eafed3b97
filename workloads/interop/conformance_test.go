//go:build interop

package interop

import (
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/pawlbroker/pawl/workloads/internal/conformance/differential"
	"github.com/pawlbroker/pawl/workloads/internal/conformance/suites"
	"github.com/pawlbroker/pawl/workloads/internal/testcluster"
)

// fullConformanceRun is the number of requests from which every rule and version must occur.
const fullConformanceRun = 100_000

var (
	conformanceRequests = flag.Int("conformance.requests", 10_000, "number of requests to compare")
	conformanceSeed     = flag.Uint64("conformance.seed", 1, "seed of the run")
	conformanceOnly     = flag.String("conformance.only", "", "comma-separated suites to run, or one sequence as suite/seed")
	conformanceTrace    = flag.Bool("conformance.trace", false, "print every request and response")
	conformanceKafka    = flag.String("conformance.kafka", "", "listeners of a running Kafka, as -conformance.serve prints them")
	conformanceServe    = flag.Bool("conformance.serve", false, "only start Kafka, and run it until interrupted")
)

// TestConformance compares pawl's responses with those of Apache Kafka.
func TestConformance(t *testing.T) {
	kafka := strings.Split(*conformanceKafka, ",")
	if *conformanceKafka == "" {
		kafka = conformanceListeners(t)
		startKafkaWithFeatures(t, suites.KafkaFeatures, append([]string{"-Xmx1g"}, quickJVM...), kafka, slices.Concat(suites.Settings, suites.KafkaSettings)...)
	}
	if *conformanceServe {
		fmt.Printf("-conformance.kafka=%s\n", strings.Join(kafka, ","))
		interrupted, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		<-interrupted.Done()
		return
	}
	pawl := conformanceListeners(t)
	startPawl(t, pawl, suites.Settings...)

	config := differential.Config{
		Kafka: addressesByName(kafka), Pawl: addressesByName(pawl), Suites: suites.All,
		Requests: *conformanceRequests, Seed: *conformanceSeed,
	}
	if *conformanceOnly != "" {
		config.Only = strings.Split(*conformanceOnly, ",")
	}
	if *conformanceTrace {
		config.Trace = os.Stdout
	}
	report, err := differential.Run(config)
	check(t, err)
	t.Logf("\n%v", report)
	failures := report.Failures()
	if config.Only == nil && config.Requests >= fullConformanceRun {
		failures = append(failures, report.Gaps()...)
	}
	for _, failure := range failures {
		t.Error(failure)
	}
	if t.Failed() {
		t.Log(`to repeat a sequence: make conformance CONFORMANCE="-conformance.trace -conformance.only SUITE/SEED"`)
	}
}

func conformanceListeners(t *testing.T) []string {
	return []string{differential.Plaintext + "://" + testcluster.FreeAddress(t), differential.SASL + "://" + testcluster.FreeAddress(t)}
}

func addressesByName(listeners []string) differential.Broker {
	broker := differential.Broker{}
	for _, listener := range listeners {
		name, addr, _ := strings.Cut(listener, "://")
		broker[name] = addr
	}
	return broker
}
