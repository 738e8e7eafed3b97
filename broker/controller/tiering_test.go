package controller

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	"github.com/pawlbroker/pawl/broker/wire"
)

func TestTieringStaysWhileAReplicaHasSkippedRecords(t *testing.T) {
	id, nodes := metadata.TopicID{1}, []metadata.NodeID{0, 1}
	image := applied(someBrokers(t, 2),
		&metadata.AddTopic{ID: id, Name: "t", Configs: []metadata.Config{{Name: "remote.storage.enable", Value: "true"}}},
		&metadata.Partition{Topic: id, Replicas: nodes, ISR: nodes},
		&metadata.RemoteLog{Topic: id, Version: 1, Skipped: metadata.Skipped{Nodes: nodes[1:], Below: 5}})
	topic, _ := image.TopicByID(id)
	if err := New(DefaultConfig()).newDraft(image).checkTieringDisabled(topic, nil); !errors.Is(err, metadata.ErrInvalidConfig) {
		t.Errorf("got %v, want an invalid config", err)
	}
}

func TestDescribeClusterNamesTheStoreClaimsOnRequest(t *testing.T) {
	view, req := View{Image: someBrokers(t, 1)}, kmsg.NewPtrDescribeClusterRequest()
	wire.SetTag(&req.UnknownTags, wire.TagStoreClaims, 1)
	got, ok := wire.GetTagBytes(&view.DescribeCluster(req).UnknownTags, wire.TagStoreClaims)
	if want := storeclaim.LineageOf(view.Image).String(); !ok || string(got) != want {
		t.Errorf("got claims %q, %t, want %q", got, ok, want)
	}
}
