package metrics

import (
	"bufio"
	"strings"
	"testing"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

func TestLogDirs(t *testing.T) {
	var text strings.Builder
	w := &writer{out: bufio.NewWriter(&text)}
	writeLogDirs(w, []telemetry.Dir{
		{Path: `C:\a "b"` + "\n", TotalBytes: 100, FreeBytes: 4, ReserveBytes: 5, Full: true, Replicas: 3, FutureReplicas: 2, SizeBytes: 90},
		{Path: "/failed", Failure: "input/output error"},
		{Path: "/hung", Stalled: true},
		{Path: "/\xff"},
	})
	w.out.Flush()
	parser := expfmt.NewTextParser(model.LegacyValidation)
	if _, err := parser.TextToMetricFamilies(strings.NewReader(text.String())); err != nil {
		t.Fatal(err)
	}
	const first = `{log_dir="C:\\a \"b\"\n"} `
	for _, want := range []string{
		"size_bytes" + first + "100", "free_bytes" + first + "4", "reserve_bytes" + first + "5", "full" + first + "1", "offline" + first + "0",
		"dir_replicas" + first + "3", "future_replicas" + first + "2", "log_bytes" + first + "90",
		`offline{log_dir="/failed"} 1`, `stalled{log_dir="/failed"} 0`, `stalled{log_dir="/hung"} 1`, "offlinelogdirectorycount 2",
	} {
		if !strings.Contains(text.String(), "_"+want+"\n") {
			t.Errorf("no %s in\n%s", want, &text)
		}
	}
	if strings.Contains(text.String(), `free_bytes{log_dir="/failed"}`) {
		t.Error("an offline directory has free space")
	}
}

func TestOfflineReplicasIncludeThoseOfFailedDirs(t *testing.T) {
	topic, failed, self := metadata.TopicID{15: 9}, metadata.DirID{15: 2}, []metadata.NodeID{1}
	image, _, err := metadata.Apply(metadata.Image{}, metadata.Image{}.Offset()+1, []metadata.Record{
		&metadata.RegisterBroker{Node: 1, Epoch: 1, Host: "h", Port: 1},
		&metadata.AddTopic{ID: topic, Name: "t"},
		&metadata.Partition{Topic: topic, Replicas: self, ISR: self, Leader: 1},
		&metadata.Partition{Topic: topic, Index: 1, Replicas: self, ELR: self, Leader: metadata.NoNode},
		&metadata.LogDirs{Node: 1, Dirs: []metadata.LogDir{{ID: metadata.DirID{15: 1}}, {ID: failed, Offline: true}}},
		&metadata.ReplicaDir{Node: 1, Topic: topic, Index: 1, Dir: failed},
	})
	if err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	w := &writer{out: bufio.NewWriter(&text)}
	writeReplication(w, &telemetry.Sample{Node: 1, Image: image, Replicas: telemetry.Replicas{Offline: 2}})
	if w.out.Flush(); !strings.Contains(text.String(), "_offlinereplicacount 3\n") {
		t.Error(text.String())
	}
}
