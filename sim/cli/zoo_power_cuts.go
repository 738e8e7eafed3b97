package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/sim/cli/internal/incident"
	"github.com/pawlbroker/pawl/sim/mutants"
)

// namesPowerCuts reports whether a mutant's faults are a name or pattern of pawlsim incidents, which runs in place of seeds.
func namesPowerCuts(m mutants.Mutant) bool { return strings.HasPrefix(m.Faults, incident.PowerCuts) }

// failedChecks returns the check that each of a mutant's power cuts fails with a binary, or "".
func failedChecks(binary string, m mutants.Mutant) (checks []string, err error) {
	out, err := exec.Command(binary, "incidents", m.Faults, "--json").Output()
	var report struct{ Incidents []struct{ Check string } }
	if json.Unmarshal(out, &report) != nil {
		return nil, fmt.Errorf("incidents %s has no result: %w", m.Faults, err)
	}
	for _, r := range report.Incidents {
		checks = append(checks, r.Check)
	}
	return checks, nil
}

// killWithPowerCuts records in k the first expected failure of a power cut that passes without the mutant.
func killWithPowerCuts(binary, unmutated string, m mutants.Mutant, k *killResult) error {
	start := time.Now()
	checks, err := failedChecks(binary, m)
	if err != nil {
		return err
	}
	k.Seeds, k.WallMS = 1, time.Since(start).Milliseconds()
	without, err := failedChecks(unmutated, m)
	if err != nil {
		return err
	}
	for i, check := range checks {
		if check == "" || without[i] != "" {
			continue
		}
		failure := &detection{Check: check, Seed: 1, Seeds: 1, WallMS: k.WallMS}
		k.FirstFailure = cmp.Or(k.FirstFailure, failure)
		if m.Expected(check) {
			k.ExpectedFailure, k.SeedsPerKill = failure, 1
			return nil
		}
	}
	if k.FirstFailure != nil && mutants.IsInternalCheck(k.FirstFailure.Check) && !k.WithoutAssertions {
		return errInternalCheck
	}
	return nil
}
