package chaoscmd

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/registry/schema/serde"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/recordcodec"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/internal/sys/samefile"
	"github.com/pawlbroker/pawl/workloads/chaos/faults"
	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
)

const atLeastOnce, exactlyOnce = "at-least-once", "exactly-once"

// defaultRecovery outlasts the default session timeout of 45 s followed by a transaction timeout of 60 s.
// minRecovery leaves time for the evidence that package recovery needs.
const defaultRecovery, minRecovery = 2 * time.Minute, 10 * time.Second

// options is the command line.
type options struct {
	flags   *pflag.FlagSet
	program []string

	seed, lastSeed   uint64
	seeds            string
	duration, outage time.Duration
	faults           []string
	brokers          localcluster.Config
	instances        int

	inputs, outputs []string // topics
	partitions      int
	rate            int
	abortsInput     bool
	file            string
	records         []*kgo.Record // of file
	places          []string      // FILE:LINE for each of records
	encoding        recordcodec.Flags
	decoder         *decoder // of the current run, or nil before the first

	expect, match                string
	matcher                      matcher
	ordered, fanOut              bool
	setup, check, filter         string
	sink                         string
	breakCommand, restoreCommand string
	settle, timeout              time.Duration
	recovery                     time.Duration

	junit, html   string
	json, verbose bool
}

func (o *options) register(f *pflag.FlagSet) {
	o.flags = f
	f.Uint64Var(&o.seed, "seed", 0, "seed of the fault schedule (default random)")
	f.StringVar(&o.seeds, "seeds", "", "run the seeds `A-B` in turn, until one fails")
	f.DurationVar(&o.duration, "duration", time.Minute, "length of the fault schedule, without the outages and the waits for the program; unless it or --faults is given, each fault comes once")
	f.DurationVar(&o.outage, "outage", 0, "length of the faults outage and dependency-outage (default 45s, or a shorter --duration)")
	f.StringSliceVar(&o.faults, "faults", nil, "faults to inject (default all)")
	f.IntVar(&o.brokers.Nodes, "nodes", 3, "number of brokers")
	f.StringArrayVar(&o.brokers.Settings, "set", nil, "set a server.properties key on every broker, key=value; may be repeated")
	f.IntVar(&o.instances, "instances", 2, "number of instances of the program")
	f.StringSliceVar(&o.inputs, "input", []string{"input"}, "`topics` among which the input is divided; empty for a program that only produces")
	f.StringSliceVar(&o.outputs, "output", nil, "`topics` to compare with the input (default \"output\", or none with --sink or --check)")
	f.StringVar(&o.sink, "sink", "", "shell `command` that prints the ids that the program has stored, one per line; it runs several times")
	f.StringVar(&o.breakCommand, "break", "", "shell `command` that makes a dependency of the program fail, for the fault dependency-outage")
	f.StringVar(&o.restoreCommand, "restore", "", "shell `command` that undoes --break; it also runs after an interrupt")
	f.BoolVar(&o.fanOut, "fan-out", false, "require each record in every output instead of in one (default: if over a quarter are in several)")
	f.IntVar(&o.partitions, "partitions", 3, "partitions of each topic")
	f.IntVar(&o.rate, "rate", 20, "generated records per second, with the value {\"id\":N} and the header id")
	f.StringVar(&o.file, "file", "", "feed this file instead, spread over the duration: a value per line, or the output of pawl consume --json")
	f.BoolVar(&o.abortsInput, "aborted-input", false, "write some of the input in aborted transactions; those records must not be output")
	o.encoding.Add(f)
	f.StringVar(&o.expect, "expect", atLeastOnce, "at-least-once or exactly-once")
	f.StringVar(&o.match, "match", "", "match records by key, value, header:NAME or json:FIELD.FIELD (default key and value, or json:id with --sink)")
	f.BoolVar(&o.ordered, "ordered", false, "also require that records keep their keys, and their order within a key and an output")
	f.StringVar(&o.filter, "filter", "", "shell `command` that reads input.jsonl and prints the lines that must be output")
	f.StringVar(&o.setup, "setup", "", "shell `command` to run before the program starts")
	f.StringVar(&o.check, "check", "", "shell `command` that exits with 0 if the program's results are right; it may run several times")
	f.DurationVar(&o.settle, "settle", 3*time.Second, "how long a program that has caught up must be idle before it is stopped")
	f.DurationVar(&o.timeout, "timeout", 90*time.Second, "longest wait for the program to start or to make progress, and for a command")
	f.DurationVar(&o.recovery, "recovery", 0, "time in which the program must resume after each fault; 0 turns that check off (default 2m, or a longer --timeout)")
	f.StringVar(&o.junit, "junit", "", "write a JUnit report to this `file`")
	f.StringVar(&o.html, "out", "", "write an HTML timeline to this `file`")
	f.BoolVar(&o.json, "json", false, "print each run's result as a line of JSON")
	f.BoolVar(&o.verbose, "verbose", false, "also log the program's output")
}

// complete checks the flags and derives the other fields.
func (o *options) complete() (err error) {
	if !o.flags.Changed("output") && o.check == "" && o.sink == "" {
		o.outputs = []string{"output"}
	}
	if o.sink != "" {
		o.match = cmp.Or(o.match, defaultSinkMatch)
	}
	if !o.flags.Changed("recovery") {
		o.recovery = max(defaultRecovery, o.timeout)
	}
	_, faultsErr := faults.Select(o.duration, o.faults, o.brokers.Nodes, o.instances, true, o.breakCommand != "")
	_, programErr := exec.LookPath(o.program[0])
	if err := cmp.Or(o.checkCombinations(), checkRange("instances", o.instances, 32), checkRange("partitions", o.partitions, 100),
		checkRange("rate", o.rate, 10_000), o.brokers.Validate(), faultsErr, programErr, o.parseSeeds(), o.encoding.Validate(o.flags.Changed)); err != nil {
		return err
	}
	if o.matcher, err = parseMatcher(o.match); err != nil {
		return err
	}
	if o.file != "" {
		return o.readFile()
	}
	if _, ok := o.matcher(generate(0)); len(o.inputs) > 0 && (!ok || o.match == "key") {
		return fmt.Errorf("--match %s does not identify the generated records; use value, header:id or json:id, or give --file", o.match)
	}
	return nil
}

// readFile sets the records. It leaves the check of those that need the registry to prepareInput.
func (o *options) readFile() (err error) {
	check := o.recordChecker()
	o.records, err = readRecords(o.file, func(r *kgo.Record, place string) error {
		o.places = append(o.places, place)
		_, _, noSchema := splitPart(r, serde.Value)
		if o.encoding.Enabled() || noSchema == nil {
			return nil
		}
		return check(r, place)
	})
	if err == nil && len(o.records) == 0 {
		return fmt.Errorf("%s has no records", o.file)
	}
	if err == nil && len(o.records) == 1 && o.abortsInput {
		return fmt.Errorf("--aborted-input needs at least 2 records in %s", o.file)
	}
	return err
}

// comparesRecords reports whether there are output topics or a sink to compare with the input.
func (o *options) comparesRecords() bool { return len(o.outputs) > 0 || o.sink != "" }

func (o *options) checkCombinations() error {
	topics := slices.Sorted(slices.Values(slices.Concat(o.inputs, o.outputs)))
	switch given := o.flags.Changed; {
	case o.expect != atLeastOnce && o.expect != exactlyOnce:
		return fmt.Errorf("--expect %s: want %s or %s", o.expect, atLeastOnce, exactlyOnce)
	case given("sink") && o.sink == "":
		return errors.New("--sink needs a command")
	case (given("break") || given("restore")) && (o.breakCommand == "" || o.restoreCommand == ""):
		return errors.New("--break and --restore each need a command, and each other")
	case o.breakCommand != "" && len(o.faults) > 0 && !slices.Contains(o.faults, faults.DependencyOutage):
		return errors.New("--break needs " + faults.DependencyOutage + " among --faults")
	case len(o.inputs) == 0 && o.abortsInput:
		return errors.New("an empty --input excludes --aborted-input")
	case o.sink != "" && len(o.outputs) > 0:
		return errors.New("give --sink or --output, not both")
	case o.sink != "" && o.ordered:
		return errors.New("--sink excludes --ordered, since a list of ids does not show the order of the writes; judge that with --check")
	case !o.comparesRecords() && o.check == "":
		return errors.New("nothing to check: give --output, --sink or --check")
	case !o.comparesRecords() && (given("expect") || given("match") || o.ordered || o.filter != ""):
		return errors.New("--expect, --match, --ordered and --filter need --output; all but --ordered also work with --sink")
	case given("fan-out") && len(o.outputs) < 2:
		return errors.New("--fan-out needs several topics in --output")
	case len(o.inputs) == 0 && (o.file != "" || o.filter != "" || given("rate") || given("settle")):
		return errors.New("an empty --input excludes --file, --filter, --rate and --settle")
	case len(o.inputs) == 0 && (o.sink != "" || o.encoding.Enabled()):
		return errors.New("an empty --input excludes --sink, --encode and --encode-key")
	case o.encoding.Key.Enabled && o.file == "":
		return errors.New("--encode-key needs --file, since the generated keys are not JSON")
	case len(topics) > 0 && topics[0] == "":
		return errors.New("--input or --output has an empty name in its list")
	case len(slices.Compact(slices.Clone(topics))) < len(topics):
		return errors.New("the topics of --input and --output must differ")
	case given("outage") && o.outage < time.Second:
		return fmt.Errorf("--outage %v: want at least 1s", o.outage)
	case o.recovery != 0 && o.recovery < minRecovery:
		return fmt.Errorf("--recovery %v: want at least %v, or 0", o.recovery, minRecovery)
	case o.file != "" && given("rate"):
		return errors.New("give --file or --rate, not both")
	case samefile.Is(o.file, o.html) || samefile.Is(o.file, o.junit) || samefile.Is(o.html, o.junit):
		return errors.New("--file, --out and --junit must name different files")
	case given("seed") && given("seeds"):
		return errors.New("give --seed or --seeds, not both")
	case o.settle < 0 || o.timeout <= o.settle:
		return fmt.Errorf("--settle %v must be at least 0 and less than --timeout %v", o.settle, o.timeout)
	}
	return nil
}

func checkRange(flag string, value, limit int) error {
	if value < 1 || value > limit {
		return fmt.Errorf("--%s %d: want 1 to %d", flag, value, limit)
	}
	return nil
}

func (o *options) parseSeeds() error {
	if !o.flags.Changed("seeds") {
		if !o.flags.Changed("seed") {
			o.seed = uint64(rand.Uint32())
		}
		o.lastSeed = o.seed
		return nil
	}
	from, to, _ := strings.Cut(o.seeds, "-")
	first, firstErr := strconv.ParseUint(from, 10, 64)
	last, lastErr := strconv.ParseUint(to, 10, 64)
	if firstErr != nil || lastErr != nil || first > last {
		return fmt.Errorf("--seeds %s: want a range such as 1-20", o.seeds)
	}
	o.seed, o.lastSeed = first, last
	return nil
}

// repeatCommand returns the shell command that runs one seed again, without writing reports.
func (o *options) repeatCommand(seed uint64) string {
	words := []string{"pawl", "chaos", fmt.Sprint("--seed=", seed)}
	o.flags.Visit(func(f *pflag.Flag) {
		if slices.Contains([]string{"seed", "seeds", "junit", "out", "json"}, f.Name) {
			return
		}
		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok && len(list.GetSlice()) == 0 {
			values = []string{""}
		} else if ok {
			values = list.GetSlice()
		}
		for _, value := range values {
			words = append(words, "--"+f.Name+"="+advice.Quote(value))
		}
	})
	return strings.Join(append(words, "--", advice.Quote(o.program...)), " ")
}
