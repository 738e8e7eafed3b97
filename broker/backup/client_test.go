package backup

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// emptyCluster has one broker, at "host:1", and neither topics nor settings.
type emptyCluster struct {
	level   metadata.FeatureLevel
	created kmsg.CreateTopicsRequestTopic // of the latest request
}

func (e *emptyCluster) client() *client {
	return newClient(&Env{Runtime: kclient.Immediate{}, Cluster: e})
}

func (e *emptyCluster) Request(_ int32, req kmsg.Request) (kmsg.Response, error) {
	resp := req.ResponseKind()
	switch resp := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		resp.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{{Name: metadata.FeatureName, MaxVersionLevel: int16(e.level)}}
	case *kmsg.MetadataResponse:
		resp.Brokers = []kmsg.MetadataResponseBroker{{Host: "host", Port: 1}}
	case *kmsg.DescribeConfigsResponse:
		resp.Resources = make([]kmsg.DescribeConfigsResponseResource, 1)
	case *kmsg.IncrementalAlterConfigsResponse:
		resp.Resources = make([]kmsg.IncrementalAlterConfigsResponseResource, 1)
	case *kmsg.CreateTopicsResponse:
		e.created = req.(*kmsg.CreateTopicsRequest).Topics[0]
		resp.Topics = make([]kmsg.CreateTopicsResponseTopic, 1)
	}
	return resp, nil
}

func TestClusterBelowTheFloorLevelIsRejected(t *testing.T) {
	for level, want := range map[metadata.FeatureLevel]error{metadata.FloorLevel - 1: ErrFeatureLevel, metadata.FloorLevel: nil} {
		cluster := &emptyCluster{level: level}
		if err := cluster.client().checkFeatureLevel(); err != want {
			t.Errorf("level %d: got %v, want %v", level, err, want)
		}
	}
}

func TestHistoryIncludesOnlyBackupsOfItsBrokers(t *testing.T) {
	h, err := new(emptyCluster).client().readHistory()
	if err != nil {
		t.Fatal(err)
	}
	for address, want := range map[string]bool{"host:1": true, "clone:1": false} {
		if got := h.includes(&Manifest{Brokers: []string{address}}); got != want {
			t.Errorf("a backup of %s is included: %t", address, got)
		}
	}
}

func TestRestoredTopicFollowsSizeAsPlanned(t *testing.T) {
	for _, want := range []bool{false, true} {
		const validateOnly = false
		cluster := &emptyCluster{}
		r := &restoration{client: cluster.client()}
		if _, err := r.createTopic(&TopicPlan{followsSize: want}, nil, validateOnly); err != nil {
			t.Fatal(err)
		}
		if got := backupwire.FollowsSize.In(&cluster.created.UnknownTags); got != want {
			t.Errorf("the topic follows the cluster's size: %t, want %t", got, want)
		}
	}
}
