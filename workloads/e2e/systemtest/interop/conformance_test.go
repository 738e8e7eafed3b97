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

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/suites"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// fullConformanceRun is the number of requests from which every rule and version must occur.
const fullConformanceRun = 100_000

var (
	conformanceRequests = flag.Int("conformance.requests", 10_000, "number of requests to compare in each configuration")
	conformanceSeed     = flag.Uint64("conformance.seed", 1, "seed of the run")
	conformanceConfig   = flag.String("conformance.config", "", "comma-separated configurations to compare: secured, default or three-nodes")
	conformanceOnly     = flag.String("conformance.only", "", "comma-separated suites to run, or one sequence as suite/seed")
	conformanceTrace    = flag.Bool("conformance.trace", false, "print every request and response")
	conformanceKafka    = flag.String("conformance.kafka", "", "listeners of a running Kafka, as -conformance.serve prints them")
	conformanceServe    = flag.Bool("conformance.serve", false, "only start Kafka, and run it until interrupted")
)

// TestConformance compares pawl's responses with those of Apache Kafka, in each configuration.
func TestConformance(t *testing.T) {
	selected := suites.Configurations
	if *conformanceConfig != "" {
		selected = nil
		for name := range strings.SplitSeq(*conformanceConfig, ",") {
			i := slices.IndexFunc(suites.Configurations, func(c suites.Configuration) bool { return c.Name == name })
			if i < 0 {
				t.Fatalf("-conformance.config: there is no configuration %q", name)
			}
			selected = append(selected, suites.Configurations[i])
		}
	} else if *conformanceOnly != "" { // these suites need one node or three
		name, _, _ := strings.Cut(strings.Split(*conformanceOnly, ",")[0], "/")
		threeNodes := slices.ContainsFunc(suites.All, func(s differential.Suite) bool { return s.Name == name && s.ThreeNodes })
		selected = slices.DeleteFunc(slices.Clone(selected), func(c suites.Configuration) bool { return c.ThreeNodes != threeNodes })
	}
	if *conformanceServe || *conformanceKafka != "" { // a running Kafka has one configuration
		selected = selected[:1]
	}
	for _, c := range selected {
		t.Run(c.Name, func(t *testing.T) { compareWithKafka(t, c) })
	}
}

func compareWithKafka(t *testing.T, c suites.Configuration) {
	kafka := strings.Split(*conformanceKafka, ",")
	if *conformanceKafka == "" {
		jars := fetchJars(t, "testdata/kafka")
		kafka = startConformanceNodes(t, c, suites.KafkaSettings, func(listeners []string, config string) {
			startKafkaNode(t, jars, append([]string{"-Xmx1g"}, quickJVM...), listeners, config)
		})
	}
	if *conformanceServe {
		fmt.Printf("-conformance.config=%s -conformance.kafka=%s\n", c.Name, strings.Join(kafka, ","))
		interrupted, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		<-interrupted.Done()
		return
	}
	pawl := startConformanceNodes(t, c, suites.PawlSettings, func(_ []string, config string) { startPawlNode(t, config) })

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
	if c.Exhaustive && config.Only == nil && config.Requests >= fullConformanceRun {
		failures = append(failures, report.CoverageGaps()...)
	}
	for _, failure := range failures {
		t.Error(failure)
	}
	if t.Failed() {
		t.Logf(`to repeat a sequence: make conformance CONFORMANCE="-conformance.config %s -conformance.trace -conformance.only SUITE/SEED"`, c.Name)
	}
}

// startConformanceNodes calls start with the properties file of each node of one cluster, and returns their listeners.
func startConformanceNodes(t *testing.T, c suites.Configuration, extra []string, start func(listeners []string, config string)) (listeners []string) {
	for _, name := range c.Listeners {
		listeners = append(listeners, name+"://"+testcluster.FreeAddress(t))
	}
	controller, settings := testcluster.FreeAddress(t), slices.Concat(c.Settings, extra)
	start(listeners, controllerProperties(t, controller, listeners, settings))
	if !c.ThreeNodes {
		return listeners
	}
	for i, name := range []string{differential.Node2, differential.Node3} {
		addr := testcluster.FreeAddress(t)
		listener := differential.Plaintext + "://" + addr
		start([]string{listener}, writeProperties(t, append([]string{
			"process.roles=broker", fmt.Sprint("node.id=", i+2), "log.dirs=" + t.TempDir(), "listeners=" + listener,
			"controller.listener.names=CONTROLLER", "controller.quorum.voters=1@" + controller,
		}, settings...)...))
		listeners = append(listeners, name+"://"+addr)
	}
	return listeners
}

func addressesByName(listeners []string) differential.Broker {
	broker := differential.Broker{}
	for _, listener := range listeners {
		name, addr, _ := strings.Cut(listener, "://")
		broker[name] = addr
	}
	return broker
}
