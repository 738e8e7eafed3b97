//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/internal/sys/procstat"
	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
)

// The flags use these terms. A system is a broker under test: pawl, Kafka, the baseline (another build of pawl) or the
// null broker (a minimal server that shows the machine's limit). A row is one workload, and a mode says which systems
// sync their writes. Each row is repeated in rounds, and a cell is one round of it on one system with one durability
// setting. A burst is a short measurement; a sustained one runs while retention deletes segments.

// presets give values to the flags that the user does not set.
var presets = map[string]map[string]string{
	"short": {},
	"headline": {
		"rows":             "latency-256,single,bulk,raw-1m,raw-small,catch-up,keyed-16k,bulk-r3,single-r3",
		"modes":            "defaults,synced",
		"rounds":           "4",
		"baseline-rounds":  "3",
		"row-time":         "80s",
		"duration":         "2s",
		"latency-duration": "1s",
		"jvm-warmup":       "45s",
	},
	"one-node": {
		"rows":             "rate-*,single,bulk,raw-small,catch-up,java-prod*,keyed-16k", // the pattern allows a run without Kafka
		"duration":         "2s",
		"latency-duration": "1s",
		"jvm-warmup":       "30s",
		"disk":             "false",
	},
	"production": {
		"rows":            "production*",
		"slow-rounds":     "6",
		"baseline-rounds": "6",
		"rate-duration":   "10s",
		"duration":        "8s",
		"jvm-warmup":      "10m",
	},
	"steady": {
		"rows":          "production",
		"steady":        "true",
		"slow-rounds":   "3",
		"rate-duration": "10m",
		"jvm-warmup":    "10m",
		"timeout":       "20m",
	},
	"throughput": {
		"rows":        "single*,bulk*,keyed-16k*,raw-small,java-prod*",
		"modes":       "defaults,synced,unsynced",
		"rounds":      "6",
		"slow-rounds": "6",
		"duration":    "2s",
		"jvm-warmup":  "90s",
		"data-mib":    "256",
		"disk":        "false",
	},
	"cloud": {
		"rows":               "rate-*,sustained,flushed-256,flushed-1",
		"duration":           "2s",
		"sustained-duration": "10s",
		"jvm-warmup":         "30s",
		"data-mib":           "256",
		"retention-mib":      "512",
		"disk":               "false",
	},
	"full": {
		"modes":              "synced,unsynced,defaults",
		"rounds":             "5",
		"slow-rounds":        "3",
		"baseline-rounds":    "5",
		"duration":           "4s",
		"latency-duration":   "15s",
		"sustained-duration": "60s",
		"jvm-warmup":         "60s",
		"data-mib":           "2048",
		"timeout":            "15m",
	},
}

// options holds the command's flags. register has their descriptions.
type options struct {
	pawl, baseline, kafkaClassPath string
	pawlSettings, kafkaSettings    []string
	dir, journalDir                string
	out, profileDir                string

	preset                           string
	rowNames, modeNames, systemNames []string

	rounds, slowRounds, baselineRounds           int
	duration, latencyDuration, sustainedDuration time.Duration
	jvmWarmup, timeout, rowTime                  time.Duration
	rateDuration, settle                         time.Duration
	dataMiB, retentionMiB                        int64
	rate, saturation                             int
	measureDisk, steady                          bool

	// Set by resolve.
	rows             []row
	systems          []results.System
	readMachineUsage func() (machineUsage, error)
}

func (o *options) register(f *pflag.FlagSet) {
	f.StringVar(&o.pawl, "pawl", "bin/pawl", "pawl binary, which also has the null broker")
	f.StringVar(&o.baseline, "baseline", "", "another pawl binary to run in the same turns")
	f.StringVar(&o.kafkaClassPath, "kafka", "", "class path of Apache Kafka and its tools")
	f.StringArrayVar(&o.pawlSettings, "pawl-set", nil, "key=value for pawl, but not for the baseline")
	f.StringArrayVar(&o.kafkaSettings, "kafka-set", nil, "key=value for Kafka")
	f.StringVar(&o.dir, "dir", "/var/tmp", "parent of the data directories, on the disk to measure")
	f.StringVar(&o.journalDir, "journal-dir", "", "parent of pawl.journal.dir for pawl, but not for the baseline")
	f.StringVar(&o.out, "out", "bench.jsonl", "result file, which is overwritten")
	f.StringVar(&o.profileDir, "profile-dir", "", "directory for a CPU profile of pawl's first node in each cell; profiling slows pawl")
	f.StringVar(&o.preset, "preset", "short",
		"short; headline; one-node; throughput, production or steady: the rows of the manual; cloud: those of make bench SUITE=cloud; or full: all modes, with longer rounds")
	f.StringSliceVar(&o.rowNames, "rows", []string{"*"}, "rows by name or pattern; a leading - excludes, as in '*,-*-r3'")
	f.StringSliceVar(&o.modeNames, "modes", nil, "modes of the rows that write: synced, unsynced, defaults (default each row's own)")
	f.StringSliceVar(&o.systemNames, "systems", nil, "pawl, baseline, kafka, null (default all that are available)")
	f.IntVar(&o.rounds, "rounds", 3, "rounds of each row; the median is reported")
	f.DurationVar(&o.rowTime, "row-time", 0, "add rounds to a row for up to this long, until its ratio to Kafka is known to within 10%")
	f.IntVar(&o.slowRounds, "slow-rounds", 1, "rounds of the rate, sustained and flushed rows, and of those with Kafka's tools")
	f.IntVar(&o.baselineRounds, "baseline-rounds", 2,
		"the baseline takes part in only this many of the last rounds; --rounds changes the default")
	f.DurationVar(&o.duration, "duration", 800*time.Millisecond, "length of a burst")
	f.DurationVar(&o.latencyDuration, "latency-duration", 1500*time.Millisecond,
		"unit of length of the latency rows and of those with background work")
	f.DurationVar(&o.sustainedDuration, "sustained-duration", 6*time.Second,
		"length of a sustained measurement, after twice the retention size is written")
	f.DurationVar(&o.rateDuration, "rate-duration", time.Minute, "length of a measurement in the rate and production rows")
	f.IntVar(&o.saturation, "saturation", 0, "records per second of which the rate rows offer a percentage (default measured)")
	f.DurationVar(&o.settle, "settle", 10*time.Second, "longest wait for a quiet disk before a measurement")
	f.DurationVar(&o.jvmWarmup, "jvm-warmup", 20*time.Second,
		"load on a new Kafka cluster before the first row, and the longest warm-up of each row")
	f.DurationVar(&o.timeout, "timeout", 3*time.Minute, "limit for one cell, with its preparation")
	f.Int64Var(&o.dataMiB, "data-mib", 512, "size of the topics that are read")
	f.Int64Var(&o.retentionMiB, "retention-mib", 0,
		"retention size of a sustained row, over all replicas (default the kernel's limit on dirty pages)")
	f.IntVar(&o.rate, "rate", 5000, "records per second of live traffic beside background work; the latency rows offer a multiple")
	f.BoolVar(&o.steady, "steady", false, "run the production rows while segments roll and expire, and report the costs in each third of a round")
	f.BoolVar(&o.measureDisk, "disk", true, "measure the disk's limit in the same turns")
}

// resolve applies the preset, validates the flags, and selects the rows and systems.
func (o *options) resolve(f *pflag.FlagSet) error {
	o.readMachineUsage = readMachineUsage
	preset, ok := presets[o.preset]
	if !ok {
		return fmt.Errorf("--preset %s: want short, headline, one-node, throughput, production, steady, cloud or full", o.preset)
	}
	for name, value := range preset {
		if !f.Changed(name) {
			if err := f.Lookup(name).Value.Set(value); err != nil {
				return err
			}
		}
	}
	if f.Changed("rounds") && !f.Changed("baseline-rounds") {
		o.baselineRounds = o.rounds
	}
	if min(o.rounds, o.slowRounds, o.baselineRounds, o.rate) < 1 || min(o.duration, o.latencyDuration, o.sustainedDuration, o.rateDuration, o.timeout) <= 0 {
		return errors.New("rounds, durations, --timeout and --rate must be positive")
	}
	if o.dataMiB < 8 || o.retentionMiB < 0 || o.saturation < 0 || o.settle < 0 {
		return errors.New("--data-mib must be at least 8, and --retention-mib, --saturation and --settle must not be negative")
	}
	if strings.Contains(o.dir, ",") {
		return fmt.Errorf("--dir %s has a comma, at which the brokers would split log.dirs", o.dir)
	}
	if o.retentionMiB == 0 {
		// With less, an unsynced broker could delete data that never reached the disk.
		pages, err := procstat.Field("/proc/vmstat", "nr_dirty_threshold")
		if err != nil {
			return fmt.Errorf("set --retention-mib: %w", err)
		}
		o.retentionMiB = pages * int64(os.Getpagesize()) >> 20
	}
	if err := o.selectSystems(); err != nil {
		return err
	}
	return o.selectRows()
}

// program returns the executable that runs a system.
func (o *options) program(s results.System) string {
	switch s {
	case results.Baseline:
		return o.baseline
	case results.Kafka:
		return "java"
	}
	return o.pawl
}

// selectSystems sets o.systems to the systems that --systems names, or else to all that are available.
func (o *options) selectSystems() error {
	available := map[results.System]bool{
		results.Pawl: true, results.Null: true, results.Baseline: o.baseline != "", results.Kafka: o.kafkaClassPath != "",
	}
	for _, name := range o.systemNames {
		isAvailable, known := available[results.System(name)]
		if !known {
			return fmt.Errorf("--systems %s: want pawl, baseline, kafka or null", name)
		}
		if !isAvailable {
			return fmt.Errorf("--systems %s needs --%[1]s", name)
		}
	}
	for _, s := range results.Systems {
		if available[s] && (len(o.systemNames) == 0 || slices.Contains(o.systemNames, string(s))) {
			if _, err := exec.LookPath(o.program(s)); err != nil {
				return fmt.Errorf("system %s: %w", s, err)
			}
			o.systems = append(o.systems, s)
		}
	}
	if o.measureDisk {
		o.systems = append(o.systems, results.Disk)
	}
	return nil
}

// selectRows sets o.rows. The patterns of --rows apply in order, so a later one overrides an earlier one.
func (o *options) selectRows() error {
	var modes []results.Mode
	for _, name := range o.modeNames {
		if !slices.Contains(results.Modes, results.Mode(name)) {
			return fmt.Errorf("--modes %s: want one of %v", name, results.Modes)
		}
		modes = append(modes, results.Mode(name))
	}

	all := allRows()
	selected := map[string]bool{}
	for _, name := range o.rowNames {
		pattern, exclude := strings.CutPrefix(name, "-")
		found := false
		for _, r := range all {
			if matches, _ := path.Match(pattern, r.Name); matches { // a malformed pattern matches nothing
				selected[r.Name] = !exclude
				found = true
				// Without --kafka, a row that needs Kafka's tools is an error if it is named exactly. If
				// only a wildcard selects it, it is skipped below.
				if r.needsJava && pattern == r.Name && !exclude && o.kafkaClassPath == "" {
					return fmt.Errorf("--rows %s needs --kafka", name)
				}
			}
		}
		if !found {
			return fmt.Errorf("--rows %s matches no row; see bench list", name)
		}
	}
	for _, r := range all {
		if modes != nil && !r.readOnly {
			r.Modes = modes
		}
		runnable := !r.needsJava || o.kafkaClassPath != ""
		if selected[r.Name] && runnable && len(r.contenders(o.systems)) > 0 {
			o.rows = append(o.rows, r)
		}
	}
	if len(o.rows) == 0 {
		return errors.New("--rows and --systems select nothing")
	}
	return nil
}
