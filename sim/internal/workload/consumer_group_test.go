package workload

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/member"
)

func TestTrashDoesNotChangeWhetherATopicIsSubscribed(t *testing.T) {
	subscription, id := member.Subscribe(".*-[01]", "log"), metadata.TopicID{1}
	for created, want := range map[string]bool{"log": true, "undone-1": true, "undone-2": false} {
		undeleted := created + undeletedSuffix
		for _, name := range []string{created, metadata.TrashName(created, id), undeleted, metadata.TrashName(undeleted, id)} {
			if got := subscription.Includes(nameAtCreation(name)); got != want {
				t.Errorf("%s is subscribed: %t, want %t", name, got, want)
			}
		}
	}
}
