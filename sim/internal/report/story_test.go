package report

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/internal/timeline"
	"github.com/pawlbroker/pawl/storage"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the expected text")

// lostWrite returns a run in which n1 commits a record that n2 lacks, and n2 is then elected. Its check names no offset.
func lostWrite() *timeline.Timeline {
	both, log := []int{0, 1}, []int{1}
	return &timeline.Timeline{
		Seed: 9, Nodes: 2, Hosts: []string{"n1", "n2", "c0"}, Partitions: []string{"__cluster_metadata-0", "log-0", "log-1"},
		Lives: []timeline.ProcessChange{{Node: 0, At: 8e6, State: timeline.Down, Text: "killed"}},
		Metadata: []timeline.Metadata{
			{Partition: 1, At: 1e6, Leader: 0, Replicas: both, ISR: both, MinISR: 1},
			{Partition: 1, At: 9e6, Leader: 1, Epoch: 1, Replicas: both, ISR: []int{1}, MinISR: 1},
		},
		Replicas: []timeline.Replica{
			{Node: 0, Partition: 1, At: 1e6, Leads: true},
			{Node: 1, Partition: 1, At: 1e6},
			{Node: 0, Partition: 1, At: 5e6, Leads: true, LogEnd: 1, Cause: 1},
			{Node: 0, Partition: 1, At: 6e6, Leads: true, LogEnd: 1, OnDisk: 1, HighWatermark: 1, Cause: -1},
			{Node: 1, Partition: 1, At: 10e6, Leads: true, Epoch: 1},
		},
		Jobs: []timeline.Job{{At: 5e6, Until: 6e6, Kind: "append", Partitions: log, Cause: 1}},
		Messages: []timeline.Message{
			{From: 2, To: 0, At: 4e6, Until: 5e6, Kind: "Produce", Partitions: []int{2, 1}, Text: "acks=all log-1 with 7 records, log-0 with 1 record"},
			{From: 0, To: 2, At: 7e6, Until: 8e6, Kind: "Produce", Answers: 1, Partitions: log, Text: "log-0 acknowledged at offset 0"},
			{From: 2, To: 1, At: 11e6, Until: 12e6, Kind: "Fetch", Partitions: log, Text: "log-0 from 0"},
			{From: 1, To: 2, At: 12e6, Until: 13e6, Kind: "Fetch", Answers: 3, Partitions: log, Text: "log-0 high watermark 0"},
		},
		Faults:  []timeline.Fault{{Name: "kill", At: 8e6, Hosts: []int{0}}},
		Verdict: timeline.Verdict{Verdict: "violation", At: 13e6, Check: "leaders have all committed records", Text: "a record is missing", Partition: 1},
		Run: timeline.Run{
			Voters: 1, Replication: 2, MinISR: 1, Clients: []string{"producer-0", "tail"}, Command: "pawlsim run --seed 9 --nodes 2",
			ChecksOff: "another check", DesignCheck: true,
		},
	}
}

func TestTextFollowsTheRecordFromItsWriteToItsLoss(t *testing.T) {
	const name = "testdata/lost_write.txt"
	var got strings.Builder
	if err := Text(&got, lostWrite()); err != nil {
		t.Fatal(err)
	}
	if *rewrite {
		if err := os.WriteFile(name, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(name); err != nil || got.String() != string(want) {
		t.Errorf("got\n%s\nwant\n%s%v", &got, want, err)
	}
}

func TestViolationNamesTheEventThatANodeWasHandling(t *testing.T) {
	f := lostWrite()
	f.Verdict.Cause = 3
	if steps := newStory(f).steps; !strings.HasSuffix(steps[len(steps)-1].text, "(found as n2 handles Fetch (from 0) from c0)") {
		t.Errorf("got %q", steps[len(steps)-1].text)
	}
}

func TestManyFaultsDoNotDisplaceTheRecord(t *testing.T) {
	f := lostWrite()
	for i := range 100 {
		f.Faults = append(f.Faults, timeline.Fault{Name: fmt.Sprint("fault", i), At: clock.Instant(11e6 + i)})
	}
	steps := newStory(f).steps
	if len(steps) != maxSteps {
		t.Errorf("%d steps, want %d", len(steps), maxSteps)
	}
	for _, want := range []string{"appends offset 0", "acknowledged at offset 0", "elects n2", "responds to Fetch"} {
		if !slices.ContainsFunc(steps, func(s step) bool { return strings.Contains(s.text, want) }) {
			t.Errorf("no step has %q", want)
		}
	}
}

func TestReportAgreesWithItsRun(t *testing.T) {
	for want, edit := range map[string]func(*timeline.Timeline){
		"Also       node down (1)":    func(f *timeline.Timeline) { f.Faults = nil },
		"No leader appended offset 7": func(f *timeline.Timeline) { f.Verdict.Text = "offset 7 was served" },
		"n1 appended offset 0":        func(f *timeline.Timeline) { f.Verdict.Text = "at metadata offset 7" },
		"points to no single record":  func(f *timeline.Timeline) { f.Replicas = f.Replicas[:3] }, // an append happens to be in flight
	} {
		f := lostWrite()
		edit(f)
		var got strings.Builder
		if err := Text(&got, f); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(got.String(), want) {
			t.Errorf("the report lacks %q:\n%s", want, &got)
		}
	}
}

func TestAShortenedHistorySaysSoAndEveryFaultIsListed(t *testing.T) {
	f := lostWrite()
	f.Faults = nil
	for i := range 100 {
		f.Faults = append(f.Faults, timeline.Fault{Name: "isolate", At: clock.Instant(11e6 + i), Hosts: []int{0, 1}, CutOff: []int{1}, Text: "n1→n2 blocked"})
	}
	chapters := Story(f)
	if got := chapters[0].Title; !strings.Contains(got, "the 25 most relevant of 10") {
		t.Errorf("the history has the title %q", got)
	}
	faults := chapters[len(chapters)-1]
	if len(faults.Lines) != 100 {
		t.Errorf("%q has %d lines, want 100", faults.Title, len(faults.Lines))
	}
	if got, want := faults.Lines[0].Text, "isolate n2: n1→n2 blocked"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLogOfATieredReplicaBeginsBeforeItsEpochs(t *testing.T) {
	r := timeline.Replica{LogEnd: 145, OnDisk: 145}
	r.SetEpochs([]storage.EpochStart{{Epoch: 0, Start: 36}, {Epoch: 1, Start: 122}})
	s := story{record: followedRecord{offset: -1}}
	if got, want := s.describeLog(r), "log 0–35 36–121:e0 122–144:e1"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
