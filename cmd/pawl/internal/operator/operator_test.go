package operator

import (
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/testutil/longtest"
)

const defaultSeeds = "1-40"

var (
	seedsFlag  = flag.String("operator.seeds", defaultSeeds, "the sequences to run, as FIRST-LAST")
	replayFlag = flag.String("operator.replay", "", "run this sequence, as a failure prints it, instead")
	withFlag   = flag.String("operator.with", "", "run only the sequences that have these steps, such as damage_object,cluster_move")
	shrinkFlag = flag.Bool("operator.shrink", true, "shrink a sequence that fails")
	familyFlag = flag.String("operator.family", "", "links for sequences that all use a cluster link")
	logFlag    = flag.Bool("operator.log", false, "print each step and the nodes' logs")
)

func TestMain(m *testing.M) {
	// One thread makes a sequence cheaper, and more nearly repeatable.
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(400)
	os.Exit(m.Run())
}

func TestOperator(t *testing.T) {
	var sequences []sequence
	if *replayFlag != "" {
		s, err := parseSequence(*replayFlag)
		if err != nil {
			t.Fatal("-operator.replay:", err)
		}
		sequences = append(sequences, s)
	} else {
		var first, last uint64
		if _, err := fmt.Sscanf(*seedsFlag, "%d-%d", &first, &last); err != nil || last < first {
			t.Fatalf("-operator.seeds %s: want FIRST-LAST", *seedsFlag)
		}
		if testing.Short() || !longtest.Enabled() && *seedsFlag == defaultSeeds {
			last = min(last, first+2)
		}
		generate := map[string]func(uint64) sequence{"": generate, "links": generateLinks}[*familyFlag]
		if generate == nil {
			t.Fatalf("-operator.family %s: want links", *familyFlag)
		}
		for seed := first; seed <= last; seed++ {
			s := generate(seed)
			if !slices.ContainsFunc(strings.Split(*withFlag, ","), func(name string) bool { return !strings.Contains(s.String(), name) }) {
				sequences = append(sequences, s)
			}
		}
	}
	var log io.Writer
	if *logFlag {
		log = os.Stdout
	}
	counts := statistics{}
	for _, s := range sequences {
		t.Run(fmt.Sprint(s.seed), func(t *testing.T) {
			result := runSequence(t, s, log, counts)
			if result.property == "" {
				return
			}
			if *shrinkFlag {
				s, result = shrink(t, s, result)
			}
			t.Errorf("%s: %s\n\n%s\n\nTo repeat this: make operator REPLAY=%v", result.property, result.text, strings.Join(result.transcript, "\n"), s)
		})
	}
	if testing.Verbose() {
		for _, path := range slices.Sorted(maps.Keys(counts)) {
			t.Logf("%-28s %5d succeeded %5d failed", path, counts[path][cli.ExitOK], counts[path][cli.ExitFailure])
		}
	}
}

// statistics counts the exit statuses of each command, and shows a generator whose commands never get anywhere.
type statistics map[string][3]int

func (s statistics) count(j *job) {
	if j.status == cli.ExitUsage && !strings.Contains(j.line, "--file") {
		panic(fmt.Sprintf("pawl %s is invalid: %s", j.line, j.output()))
	}
	if s == nil {
		return
	}
	path := j.requestName
	if path == "" {
		cmd, _, _ := rootCommand().Find(strings.Fields(j.line))
		path = cmd.CommandPath()
	}
	counts := s[path]
	counts[j.status]++
	s[path] = counts
}

// The commands that need no generator.
var (
	readOnly = strings.Split("acl list,backup list,backup verify,check,cluster alerts,cluster diff,cluster dirs,cluster health,cluster info,"+
		"cluster clients,cluster moves,cluster nodes,cluster scenario,cluster voters,dump,group describe,group list,link list,link status,link verify,quota list,"+
		"schema check,schema describe,schema get,schema list,topic describe,topic list,txn describe,txn find-hanging,txn list,user list,version", ",")
	// These are applications, or run clusters of their own. The nodes' faults stand for serve and fault.
	programs = strings.Split("bench both,bench consume,bench produce,bench table,bench txn,chaos,dev,fault,serve,verify", ",")
	// These write only the user's own files.
	localOnly = strings.Split("debug bundle,profile create,profile delete,profile list,profile use", ",")
)

func TestEveryCommandHasAGenerator(t *testing.T) {
	unused := slices.Concat(readOnly, programs, localOnly)
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		for _, child := range cmd.Commands() {
			visit(child)
		}
		path := strings.TrimPrefix(cmd.CommandPath(), "pawl ")
		if i := slices.Index(unused, path); i >= 0 {
			unused = slices.Delete(unused, i, i+1)
		} else if !cmd.Hidden && !onlyGroups(cmd) && findGenerator(path) == nil {
			t.Errorf("pawl %s has no generator: add one, or list it in readOnly if it changes nothing", path)
		}
	}
	visit(rootCommand())
	if len(unused) > 0 {
		t.Errorf("these commands do not exist: %q", unused)
	}
}

// onlyGroups reports whether a command does nothing without a subcommand.
func onlyGroups(cmd *cobra.Command) bool {
	return cmd.HasSubCommands() && (!cmd.HasParent() || !cmd.Parent().HasParent())
}
