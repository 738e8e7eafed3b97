package incident

import (
	"io"
	"testing"

	"github.com/pawlbroker/pawl/sim"
)

// A run can pass without measurements if the check that it would fail is off.
func TestIncidentWithoutFiguresIsUnknown(t *testing.T) {
	incidents, _ := selectAll(t, Builtin()...)
	ratchet, err := ParseRatchet("")
	if err != nil {
		t.Fatal(err)
	}
	r := ratchet.Tighten(1, func(seed uint64) Result { return incidents[0].NewResult(seed, sim.OK, "", nil) })
	if r.Verdict != Unknown {
		t.Errorf("got the verdict %q", r.Verdict)
	}
	report := NewReport("", incidents[:1])
	report.SetResults([]Result{r})
	if err := report.WriteHTML(io.Discard); err != nil {
		t.Error(err)
	}
}
