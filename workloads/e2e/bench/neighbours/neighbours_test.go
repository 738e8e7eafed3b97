//go:build linux

package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/internal/testutil/longtest"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

func runWith(t *testing.T, args ...string) (rows []string, err error) {
	var o options
	flags := pflag.NewFlagSet("neighbours", pflag.ContinueOnError)
	o.register(flags)
	if err := flags.Parse(append([]string{"--dir", t.TempDir(), "--percent=1"}, args...)); err != nil {
		t.Fatal(err)
	}
	var table strings.Builder
	err = run(t.Context(), &o, &table, t.Output())
	if left, _ := os.ReadDir(o.dir); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
	lines := strings.Split(strings.TrimSpace(table.String()), "\n")
	return lines[min(2, len(lines)):], err
}

func TestRowsMeasure(t *testing.T) {
	longtest.Skip(t)
	rows, err := runWith(t, "--pawl", testcluster.Build(t, "."), "--rows=producer-ids,join-consumer")
	if err != nil || len(rows) != 2 {
		t.Fatalf("%q: %v", rows, err)
	}
	complete := regexp.MustCompile(`\| pawl \| \d+ \| \d+ \(\w+\) \| [^-|][^|]* \| [^-|]+ \| \d+ \|  \|$`)
	for _, row := range rows {
		if !complete.MatchString(row) {
			t.Errorf("a column is missing: %s", row)
		}
	}
}

func TestFailedRowDoesNotEndTheRun(t *testing.T) {
	rows, err := runWith(t, "--pawl=false", "--rows=none,acls")
	if err == nil {
		t.Error("the run has succeeded")
	}
	if len(rows) != 2 || !strings.Contains(rows[1], "exited") {
		t.Errorf("got %q, want two rows with their failures", rows)
	}
}

func TestBadOptionsAreRejected(t *testing.T) {
	for _, arg := range []string{"--rows=nobody", "--percent=0", "--timeout=0"} {
		if rows, err := runWith(t, arg); err == nil || len(rows) > 0 {
			t.Errorf("%s: rows %q, error %v", arg, rows, err)
		}
	}
}
