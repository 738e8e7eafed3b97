package monitor

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/health"
)

// blockedDeadLetters reports the share partitions led by this node whose dead letters cannot be written.
func blockedDeadLetters(v *view) (problems []health.Problem) {
	for _, b := range v.Shares.Blocked {
		problems = append(problems, health.Problem{
			Kind: health.DeadLettersBlocked, Resource: health.Resource{Group: truncateName(b.Group), Topic: b.Topic, Partition: new(b.Partition)},
			Text:  fmt.Sprintf("dead letters cannot be written to topic %s (records waiting: %d)", truncateName(b.DeadLetterTopic), b.Records),
			Cause: truncateText(b.Cause, maxPathBytes), NextStep: truncateText(b.NextStep, maxPathBytes),
		})
	}
	return problems
}
