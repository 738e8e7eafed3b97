package results

import (
	"bytes"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// TestReport runs scripts in which "merge" adds a result file and "report" prints the tables.
func TestReport(t *testing.T) {
	s := &Set{series: map[seriesKey][]Cell{}}
	datadriven.RunTest(t, "testdata/report", func(t *testing.T, d *datadriven.TestData) string {
		if d.Cmd == "report" {
			return strings.ReplaceAll(s.Markdown(), "\n\n", "\n")
		}
		if err := s.merge(strings.NewReader(d.Input)); err != nil {
			return err.Error()
		}
		return "ok"
	})
}

func FuzzReport(f *testing.F) {
	f.Add([]byte(`{"run":{"command":"bench"}}
{"row":{"name":"r","nodes":1,"modes":["synced"],"throughput":"mb_per_second"}}
{"cell":{"row":"r","system":"pawl","synced":true,"sample":{"mb_per_second":1}}}`))
	f.Fuzz(func(t *testing.T, file []byte) {
		s := &Set{series: map[seriesKey][]Cell{}}
		if s.merge(bytes.NewReader(file)) != nil {
			return
		}
		if first, second := s.Markdown(), s.Markdown(); first != second {
			t.Errorf("two reports differ:\n%s\n%s", first, second)
		}
	})
}
