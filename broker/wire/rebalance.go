package wire

import (
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Rebalance records why a classic group started a rebalance, or why the epoch of a KIP-848
// group changed.
type Rebalance struct {
	At         int64  `json:"at"`             // milliseconds since 1970, by the coordinator's clock
	Generation int32  `json:"generation"`     // the generation or epoch that ended
	Reason     string `json:"reason"`         // according to the coordinator
	Said       string `json:"said,omitempty"` // the reason that the client gave (KIP-800)
	// The member that caused the rebalance, if there is one.
	Member string `json:"member,omitempty"`
	Client string `json:"client,omitempty"`
	Host   string `json:"host,omitempty"`
}

// rebalancesTag is the tagged field (KIP-482) that carries a group's rebalance history in
// DescribeGroups and ConsumerGroupDescribe. It is a pawl extension, which other clients
// ignore.
const rebalancesTag = 20_848

// PutRebalances adds a rebalance history to the tags of a group's description.
func PutRebalances(tags *kmsg.Tags, list []Rebalance) {
	if len(list) == 0 {
		return
	}
	b, err := json.Marshal(list)
	if err != nil {
		panic(err) // Rebalance can always be encoded
	}
	tags.Set(rebalancesTag, b)
}

// RebalancesOf returns the rebalance history in a group's description, oldest first.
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
