package wire

import (
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Rebalance is why a group began to look for another generation, or, if it is one of
// KIP-848, has another epoch.
type Rebalance struct {
	At         int64  `json:"at"`             // milliseconds since 1970, by the coordinator's clock
	Generation int32  `json:"generation"`     // or epoch, that ended
	Reason     string `json:"reason"`         // as the coordinator sees it
	Said       string `json:"said,omitempty"` // what the client gave as its reason (KIP-800)
	// Who caused it, if it was one member.
	Member string `json:"member,omitempty"`
	Client string `json:"client,omitempty"`
	Host   string `json:"host,omitempty"`
}

// rebalancesTag is the tagged field (KIP-482) of a group in DescribeGroups and
// ConsumerGroupDescribe that says why it was rebalanced. Kafka's protocol has no place
// for that; a client that does not know the field passes it over.
const rebalancesTag = 20_848

// PutRebalances adds rebalances to the description of a group.
func PutRebalances(tags *kmsg.Tags, list []Rebalance) {
	if len(list) == 0 {
		return
	}
	b, err := json.Marshal(list)
	if err != nil {
		panic(err) // the type has nothing that JSON has not
	}
	tags.Set(rebalancesTag, b)
}

// RebalancesOf are those in the description of a group, the first one first.
func RebalancesOf(tags *kmsg.Tags) (list []Rebalance, err error) {
	tags.Each(func(tag uint32, b []byte) {
		if tag == rebalancesTag {
			if err = json.Unmarshal(b, &list); err != nil {
				err = fmt.Errorf("decode rebalance history: %w", err)
			}
		}
	})
	return list, err
}
