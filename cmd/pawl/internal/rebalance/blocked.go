package rebalance

import (
	"fmt"

	"github.com/pawlbroker/pawl/cmd/pawl/cli"
)

// BlockedNotices tells the user why moves cannot proceed, also when there is no terminal for
// progress. Each cause is printed once.
type BlockedNotices struct {
	App *cli.App
	// CancelCommand returns the command that cancels the move of a partition.
	CancelCommand func(topic string, partition int32) string
	printed       map[string]bool
}

// Print prints the cause that blocks a move, unless it is empty or was printed before.
func (n *BlockedNotices) Print(topic string, partition int32, cause string) {
	if cause == "" || n.printed[cause] {
		return
	}
	if n.printed == nil {
		n.printed = map[string]bool{}
	}
	n.printed[cause] = true
	n.App.Progress("")
	fmt.Fprintf(n.App.Err, "the move of %s/%d is blocked: %s; it continues once that is fixed (see pawl cluster health), or cancel it with: %s\n",
		topic, partition, cause, n.CancelCommand(topic, partition))
}
