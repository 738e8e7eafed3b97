//go:build outages && linux

package outages

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path"
	"strings"
	"testing"
	"time"
)

var (
	faultNames  = flag.String("faults", "*", "faults, separated by commas; * matches any text")
	clientNames = flag.String("clients", "*", "client libraries: java, librdkafka, franz-go, or empty for none")
	commitModes = flag.String("commit", "*", "values of pawl.commit: isr, quorum, or empty to leave pawl out")
	withKafka   = flag.Bool("kafka", false, "also measure Apache Kafka")
	maxHold     = flag.Duration("hold", 75*time.Second, "longest time for which a fault is held")
	minHold     = flag.Duration("min-hold", 20*time.Second, "time before which no row ends early")
	mustResume  = flag.Bool("must-resume", false, "hold each fault until all clients resume, and fail if they do not")
	withVerify  = flag.Bool("verify", false, "also run pawl verify, and hold each fault for all of -hold")
)

const (
	// The clients have resumed if no outage in the last steadyPeriod was longer than steadyGap.
	steadyPeriod = 7 * time.Second
	steadyGap    = 4 * time.Second
	// outageNoiseSeconds covers a refresh of franz-go's metadata or an adminTimeout, and the pace.
	outageNoiseSeconds = 6
	// healthPatience is how long a row waits for a diagnosis although its clients have resumed.
	healthPatience = 30 * time.Second
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == franzArgument {
		runFranz(os.Args[2:])
	}
	m.Run()
}

// requireSandbox fails the test on a machine that cannot create sandboxes.
func requireSandbox(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Fatal("these tests need root, to create network namespaces and mount disk images")
	}
	for _, tool := range []string{"ip", "nft", "mkfs.ext4", "mkfs.xfs", "fsfreeze", "nsenter", "kcat"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Fatalf("%v; install iproute2, nftables, e2fsprogs, xfsprogs, util-linux and kcat", err)
		}
	}
}

// choose returns the choices that match a list of patterns.
func choose[T any](t *testing.T, patterns string, choices ...T) (chosen []T) {
	for pattern := range strings.FieldsSeq(strings.ReplaceAll(patterns, ",", " ")) {
		before := len(chosen)
		for _, choice := range choices {
			if matches, _ := path.Match(pattern, fmt.Sprint(choice)); matches {
				chosen = append(chosen, choice)
			}
		}
		if len(chosen) == before {
			t.Fatalf("%q matches none of %v", pattern, choices)
		}
	}
	return chosen
}

func measuredSystems(t *testing.T) []system {
	systems := choose[system](t, *commitModes, "isr", "quorum")
	if *withKafka {
		systems = append(systems, kafka)
	}
	if len(systems) == 0 {
		t.Fatal("an empty -commit needs -kafka")
	}
	return systems
}

// TestOutages prints the table of outages. A row fails if it loses a record, does not recover, or is worse than the baseline.
func TestOutages(t *testing.T) {
	libraries := choose(t, *clientNames, "java", "librdkafka", "franz-go")
	columns := []string{"fault", "system", "held, s", "probe (errors)"}
	for _, library := range libraries {
		columns = append(columns, library+" producer / consumer / relay / admin")
	}
	tb := newTable(t, append(columns, "expired", "lost", "health unclean / cause", "notes")...)
	for _, f := range choose(t, *faultNames, faults...) {
		for _, s := range measuredSystems(t) {
			tb.comparedRow(f.name, s, func(t *testing.T) {
				e := experiment{fault: f, system: s, libraries: libraries}
				e.prepare(t)
				e.measure()
			})
		}
	}
}
