package incident

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/pawlbroker/pawl/sim/scenariofile"
)

func TestAcceptedResultsAsEditorsSaveThem(t *testing.T) {
	asUTF16 := func(order binary.AppendByteOrder, text string) string {
		var file []byte
		for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
			file = order.AppendUint16(file, unit)
		}
		return string(file)
	}
	want, err := ParseRatchet(commented)
	if err != nil {
		t.Fatal(err)
	}
	crlf := strings.ReplaceAll(commented, "\n", "\r\n")
	for name, text := range map[string]string{
		"CRLF": crlf, "CR": strings.ReplaceAll(commented, "\n", "\r"), "byte order mark": "\ufeff" + crlf,
		"UTF-16LE": asUTF16(binary.LittleEndian, crlf), "UTF-16BE": asUTF16(binary.BigEndian, commented),
	} {
		if got, err := ParseRatchet(text); err != nil || got.String() != want.String() {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
}

func userLayout(t *testing.T) *Layout {
	s, err := scenariofile.ParseLayout([]byte(`{zones: {"eu/1": [1, 2], b: [3]}, voters: [1, 2, 3], topics: {orders: {partitions: 1}}}`))
	if err != nil {
		t.Fatal(err)
	}
	return NewLayout(s)
}

func TestStopsNeedAPossibleName(t *testing.T) {
	for _, line := range []string{"stops node-2: scratch", "stops Node-2 scratch", "stops 2 scratch", "stops scratch", "stops kill/node-2 scratch"} {
		if _, err := ParseRatchet("\n" + line); err == nil || !strings.HasPrefix(err.Error(), "line 2: stops: got") {
			t.Errorf("%s: got %v", line, err)
		}
	}
	for _, in := range product([]*Layout{userLayout(t)}) {
		if _, err := ParseRatchet(in.stopsKey()); err != nil {
			t.Fatal(err)
		}
	}
}

func TestStrayStopsTurnNoComparisonOff(t *testing.T) {
	incidents, err := Select([]*Layout{userLayout(t)}, false, []string{"kill/node-2/lasting"})
	if err != nil {
		t.Fatal(err)
	}
	run := func(seed uint64) Result {
		r := outages(1)(seed)
		r.incident, r.harms, r.Stops = incidents[0], topicsByHarm{}, []string{"orders"}
		return r
	}
	const figures = "x 9 9 9 9 9 9 9 9 9 - # generous\n"
	for text, wantFailure := range map[string]bool{
		figures + "stops node-22 scratch":                      true,
		figures + "stops zone-c scratch":                       true,
		figures + "stops kill/node-2/lasting scratch":          true,
		figures + "stops node-2 orders\nstops node-22 scratch": false, // corrected, and beside a removed node
		figures:                         false, // deleted
		figures + "stops node-1 orders": false, // tightened in part
	} {
		for name, compare := range map[string]func(*Ratchet, uint64, func(uint64) Result) Result{"Check": (*Ratchet).Check, "Tighten": (*Ratchet).Tighten} {
			r, err := ParseRatchet(text)
			if err != nil {
				t.Fatal(err)
			}
			got := compare(r, 0, run)
			if got.Failed() != wantFailure || strings.Contains(got.Regression, "name nothing in the layout") != wantFailure {
				t.Errorf("%s with %q: got %q, want a failure: %v", name, text, got.Regression, wantFailure)
			}
		}
	}
	r, _ := ParseRatchet("stops node-22 scratch")
	if got := r.Tighten(0, run); got.Failed() || !strings.Contains(r.String(), "stops node-2 orders") {
		t.Errorf("a node that replaces another gave %q and:\n%s", got.Regression, r)
	}
}
