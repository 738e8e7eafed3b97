package rebalance

import (
	"fmt"

	"github.com/pawlbroker/pawl/cmd/pawl/cli"
)

// BlockedNotices tells the user why moves cannot proceed, also when there is no terminal for
// progress. Each cause is printed once.
type BlockedNotices struct {
	App *cli.App
	// Cancel returns the command that cancels the move of a partition.
	Cancel func(topic string, partition int32) string
	told   map[string]bool
}

// Tell prints the cause that blocks a move, unless it is empty or was printed before.
func (n *BlockedNotices) Tell(topic string, partition int32, cause string) {
	if cause == "" || n.told[cause] {
		return
	}
	if n.told == nil {
		n.told = map[string]bool{}
	}
	n.told[cause] = true
	n.App.Progress("")
	fmt.Fprintf(n.App.Err, "the move of %s/%d is blocked: %s; it continues once that is fixed (see pawl cluster health), or cancel it with: %s\n",
		topic, partition, cause, n.Cancel(topic, partition))
}
