package storeclaim

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
)

func TestCatalogKeepsARetentionOutOfEffect(t *testing.T) {
	image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
		&metadata.AddTopic{ID: metadata.TopicID{1}, Name: "t", Configs: []metadata.Config{{Name: "remote.storage.enable", Value: "true"}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	for policy, deletes := range map[string]bool{"compact": false, "": false, "delete": true, "compact,delete": true} {
		broker, err := metadata.NewBrokerConfig([]metadata.Config{{Name: "log.cleanup.policy", Value: policy}})
		if err != nil {
			t.Fatal(err)
		}
		if own, set := TopicsOf(image, broker)[0].Configs["cleanup.policy"]; own != "" || set == deletes {
			t.Errorf("with a default of %q, the catalog has the policy %q, %v", policy, own, set)
		}
	}
}
