package cli_test

import (
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/plan"
)

func TestFailuresPrintTheirSteps(t *testing.T) {
	for _, command := range [][]string{{"run"}, {"replay", "--trace", ""}, {"report"}, {"shrink", "--runs", "0"}} {
		_, out, errs := pawlsim(append(command, "--nodes", "1", "--set", "disk_us=100000000")...)
		if !strings.Contains(out, "that led to the failure") {
			t.Errorf("%s printed no table: %s%s", command[0], out, errs)
		}
		if _, err := plan.Read(strings.NewReader(out)); command[0] == "shrink" && err != nil {
			t.Errorf("the output of shrink is no plan: %v", err)
		}
	}
}
