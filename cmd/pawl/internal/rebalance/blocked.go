package rebalance

import (
	"cmp"
	"fmt"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/advice"
)

// BlockedNotices tells the user why moves cannot proceed or are slow, also when there is no terminal for
// progress. Each cause is printed once.
type BlockedNotices struct {
	App     *cli.App
	printed map[string]bool
}

// Print prints the cause that blocks a move or limits a manual one, unless there is none or it was printed before.
// Planned moves always have a limit.
func (n *BlockedNotices) Print(m wire.BalanceMove) {
	cause, cancel := m.Blocked, "pawl cluster rebalance --cancel"
	if m.Manual {
		cause, cancel = cmp.Or(cause, m.Limit), advice.Sprintf("`pawl cluster move %s %d --cancel`", m.Topic, m.Partition)
	}
	if cause == "" || n.printed[cause] {
		return
	}
	if n.printed == nil {
		n.printed = map[string]bool{}
	}
	n.printed[cause] = true
	n.App.Progress("")
	if m.Blocked == "" {
		fmt.Fprintf(n.App.Err, "the move of %s has %s to copy%s\n", partitionName(m), FormatMiB(m.BytesLeft), limitText(m))
		return
	}
	fmt.Fprintf(n.App.Err, "the move of %s is blocked: %s; it continues once that is fixed (see pawl cluster health), or cancel it with: %s\n",
		partitionName(m), cause, cancel)
}
