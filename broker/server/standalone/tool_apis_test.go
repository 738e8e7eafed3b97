package standalone_test

import (
	"maps"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/standalone"
)

func apiVersions(w *wire, clusterID *string, node int32) *kmsg.ApiVersionsResponse {
	return ask[*kmsg.ApiVersionsResponse](w, &kmsg.ApiVersionsRequest{Version: 5, ClientSoftwareName: "a", ClientSoftwareVersion: "1", ClusterID: clusterID, NodeID: node})
}

func TestToolsSeeACurrentKafka(t *testing.T) {
	resp := apiVersions(dial(t, serve(t)), nil, -1)
	if guess := kversion.FromApiVersionsResponse(resp).VersionGuess(); guess != "v4.4" {
		t.Errorf("franz-go guesses %s", guess)
	}
	got := map[string]int16{}
	for _, f := range resp.FinalizedFeatures {
		got[f.Name] = f.MaxVersionLevel
	}
	want := map[string]int16{"pawl.version": int16(metadata.NewestLevel), "metadata.version": 33, "kraft.version": 1,
		"group.version": 1, "transaction.version": 2, "eligible.leader.replicas.version": 1, "share.version": 2, "streams.version": 1}
	if !maps.Equal(got, want) {
		t.Errorf("got features %v, want %v", got, want)
	}
}

func TestAPIVersionsChecksTheIntendedNode(t *testing.T) {
	w := dial(t, serve(t, func(cfg *standalone.Config) { cfg.ClusterID = "ours" }))
	for i, x := range []struct {
		cluster *string
		node    int32
		want    error
	}{
		{new("ours"), 1, nil}, {new("ours"), 2, kerr.RebootstrapRequired}, {new("theirs"), 1, kerr.RebootstrapRequired},
		{new("ours"), -1, kerr.InvalidRequest}, {nil, 1, kerr.InvalidRequest},
	} {
		if got := kerr.ErrorForCode(apiVersions(w, x.cluster, x.node).ErrorCode); got != x.want {
			t.Errorf("case %d: got %v, want %v", i, got, x.want)
		}
	}
}

func TestReplicasStayInTheDescribedLogDir(t *testing.T) {
	t.Chdir(t.TempDir())
	w := dial(t, serve(t, func(cfg *standalone.Config) { cfg.DataDir = "data" }))
	w.topic("t")
	// The sizes are -1 until the node has measured the disk.
	var dir kmsg.DescribeLogDirsResponseDir
	for deadline := time.Now().Add(time.Minute); dir.TotalBytes <= 0 && time.Now().Before(deadline); {
		dir = ask[*kmsg.DescribeLogDirsResponse](w, &kmsg.DescribeLogDirsRequest{Version: 5}).Dirs[0]
	}
	if !filepath.IsAbs(dir.Dir) || dir.TotalBytes <= 0 || dir.UsableBytes > dir.TotalBytes || dir.IsCordoned {
		t.Errorf("got %+v", dir)
	}
	for _, x := range []struct {
		dir, topic string
		partition  int32
		want       error
	}{
		{dir.Dir, "t", 0, nil}, {"data", "t", 0, kerr.LogDirNotFound},
		{dir.Dir, "t", -1, kerr.UnknownTopicOrPartition}, {dir.Dir, "missing", 0, kerr.UnknownTopicOrPartition},
	} {
		resp := ask[*kmsg.AlterReplicaLogDirsResponse](w, &kmsg.AlterReplicaLogDirsRequest{Version: 2, Dirs: []kmsg.AlterReplicaLogDirsRequestDir{
			{Dir: x.dir, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: x.topic, Partitions: []int32{x.partition}}}},
		}})
		if got := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); got != x.want {
			t.Errorf("%+v: got %v", x, got)
		}
	}
}

func TestNewReplicasGoToTheRequestedLogDir(t *testing.T) {
	second := t.TempDir()
	w := dial(t, serve(t, func(cfg *standalone.Config) { cfg.MoreDirs = []string{second} }))
	topics := []string{"a", "b", "c", "d"}
	for _, topic := range topics {
		dir := kmsg.AlterReplicaLogDirsRequestDir{Dir: second}
		dir.Topics = []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: topic, Partitions: []int32{0}}}
		req := &kmsg.AlterReplicaLogDirsRequest{Version: 2, Dirs: []kmsg.AlterReplicaLogDirsRequestDir{dir}}
		ask[*kmsg.AlterReplicaLogDirsResponse](w, req)
		w.topic(topic)
	}
	var dirs []kmsg.DescribeLogDirsResponseDir
	for opened := 0; opened < len(topics); opened = len(dirs[0].Topics) + len(dirs[1].Topics) {
		dirs = ask[*kmsg.DescribeLogDirsResponse](w, &kmsg.DescribeLogDirsRequest{Version: 5}).Dirs
	}
	if got := dirs[1].Topics; len(got) != len(topics) {
		t.Errorf("the requested directory has only %+v", got)
	}
}

func TestDisabledFeaturesFailCleanly(t *testing.T) {
	w := dial(t, serve(t))
	if resp := ask[*kmsg.CreateDelegationTokenResponse](w, &kmsg.CreateDelegationTokenRequest{Version: 3}); resp.ErrorCode != kerr.DelegationTokenRequestNotAllowed.Code {
		t.Errorf("got %+v", resp)
	}
	w.alive()
}
