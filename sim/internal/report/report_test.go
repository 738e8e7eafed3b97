package report

import (
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/internal/timeline"
)

// lost is a run in which a follower has cut off what was committed.
var lost = timeline.Timeline{
	Seed: 9, Nodes: 2, Hosts: []string{"n1", "n2", "c0"}, Partitions: []string{"__cluster_metadata-0", "log-0"},
	Lives: []timeline.ProcessChange{{Node: 0, At: 1e6, State: timeline.Serving}, {Node: 1, At: 2e6, State: timeline.Serving}},
	Metadata: []timeline.Metadata{
		{Partition: 1, At: 3e6, Leader: 0, Epoch: 4, Replicas: []int{0, 1}, ISR: []int{0, 1}},
	},
	Messages: []timeline.Message{
		{From: 2, To: 0, At: 4e6, Until: 5e6, Fate: timeline.Arrived, Kind: "Produce", Partitions: []int{1}, Text: "log-0 2 records", Bytes: 90},
		{From: 1, To: 0, At: 6e6, Until: 7e6, Fate: timeline.Arrived, Kind: "Fetch", Partitions: []int{1}, Text: "log-0 from 2", Bytes: 70},
		{From: 0, To: 1, At: 7e6, Until: 8e6, Fate: timeline.Arrived, Kind: "Fetch", Answers: 2, Partitions: []int{1}, Text: "log-0 committed to 0", Bytes: 80, Cause: 2},
	},
	Jobs:   []timeline.Job{{Node: 1, At: 8e6, Until: 9e6, Kind: "truncate", Partitions: []int{1}, Text: "log-0 to 0", Cause: 3}},
	Faults: []timeline.Fault{{Name: "kill", At: 7500000, Hosts: []int{0}}},
	Operations: []timeline.Operation{
		{Host: 2, Kind: "append", Partition: 1, At: 4e6, Until: 6e6, Outcome: "ok", Text: "append 2 to log-0 → at 0", Messages: []int{0}, Order: 1, Place: 1, Point: 4e6},
	},
	Verdict: timeline.Verdict{
		Verdict: "violation", At: 9e6, Check: "committed records are not truncated",
		Text: "log-0 on node 2: cut at 0", Partition: 1, Hosts: []int{1}, Cause: -1,
	},
	Run: timeline.Run{
		Voters: 1, Replication: 2, MinISR: 1, Clients: []string{"producer-0", "producer-1", "tail"},
		LoadStart: 3e6, LoadEnd: 9e6, Command: "pawlsim run --seed 9 --nodes 2",
	},
}

func TestThePageHoldsTheRunAndNeedsNothingElse(t *testing.T) {
	var page strings.Builder
	if err := HTML(&page, &lost); err != nil {
		t.Fatal(err)
	}
	parts := regexp.MustCompile(`id="timeline">([^<]+)<`).FindStringSubmatch(page.String())
	if parts == nil {
		t.Fatal("there is no timeline in it")
	}
	z, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(parts[1])))
	if err != nil {
		t.Fatal(err)
	}
	var got struct{ Timeline timeline.Timeline }
	if err := json.NewDecoder(z).Decode(&got); err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(got.Timeline, lost) {
		t.Errorf("got %+v\nwant %+v", got.Timeline, lost)
	}
	if !strings.Contains(page.String(), "default-src 'none'") {
		t.Error("a browser may load something for it")
	}
	if loads := regexp.MustCompile(`<link|\bsrc=|@import|\burl\(|\bimport\b|\bfetch\(`).FindString(page.String()); loads != "" {
		t.Errorf("it loads something: %s", loads)
	}
}
