package cluster

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

// errNoQuorum means that the cluster does not serve DescribeQuorum.
var errNoQuorum = errors.New("this cluster did not describe its metadata quorum")

// memberRow is one node in cluster voters.
type memberRow struct {
	Node              int32  `json:"node"`
	Role              string `json:"role"` // leader, voter or observer
	Directory         string `json:"directory"`
	Address           string `json:"address"`
	End               int64  `json:"end"`            // log end offset, or -1 if unknown
	Lag               int64  `json:"lag"`            // -1 if unknown
	LastSeenMillisAgo int64  `json:"heardMillisAgo"` // time since its last contact; -1 for the leader, or never
}

func votersCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "voters", Short: "List, add and remove voters of the metadata quorum", Args: cli.Positional(),
		Example: `  pawl cluster voters
  pawl cluster voters add 4
  pawl cluster voters remove 2`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd.Context(), "", func(ctx context.Context, client *kgo.Client) error {
				q, err := requireQuorum(ctx, client)
				if err != nil {
					return err
				}
				rows := q.rows(time.Now())
				return a.Print(rows, func(w io.Writer) {
					cli.Row(w, "NODE", "ROLE", "LOG END", "LAG", "LAST SEEN", "ADDRESS", "DIRECTORY")
					for _, row := range rows {
						lastSeen := "-"
						if row.LastSeenMillisAgo >= 0 {
							lastSeen = (time.Duration(row.LastSeenMillisAgo) * time.Millisecond).String() + " ago"
						}
						cli.Row(w, row.Node, row.Role, orUnknown(row.End), orUnknown(row.Lag), lastSeen, orDash(row.Address), row.Directory)
					}
				})
			})
		},
	}
	cmd.AddCommand(addVoterCommand(a), removeVoterCommand(a))
	return cmd
}

func orUnknown(n int64) string {
	if n < 0 {
		return "-"
	}
	return strconv.FormatInt(n, 10)
}

func requireQuorum(ctx context.Context, client *kgo.Client) (*quorum, error) {
	q, err := fetchQuorum(ctx, client)
	if err == nil && q == nil {
		err = errNoQuorum
	}
	return q, err
}

// rows returns the voters and then the observers. Lag is measured from the leader's log end offset.
func (q *quorum) rows(now time.Time) []memberRow {
	rows := []memberRow{}
	leaderEnd := int64(-1) // the leader's log end offset, if known
	for _, m := range q.voters {
		if m.isLeader {
			leaderEnd = m.logEndOffset
		}
	}
	add := func(members []quorumMember, role string) {
		for _, m := range members {
			row := memberRow{
				Node: m.id, Role: role, Directory: base64.RawURLEncoding.EncodeToString(m.directoryID[:]), Address: m.addr,
				End: m.logEndOffset, Lag: -1, LastSeenMillisAgo: -1,
			}
			if m.isLeader {
				row.Role = "leader"
			}
			if m.logEndOffset >= 0 && leaderEnd >= 0 {
				row.Lag = max(leaderEnd-m.logEndOffset, 0)
			}
			if m.lastFetchMillis >= 0 {
				row.LastSeenMillisAgo = max(now.UnixMilli()-m.lastFetchMillis, 0)
			}
			rows = append(rows, row)
		}
	}
	add(q.voters, "voter")
	add(q.observers, "observer")
	return rows
}

func addVoterCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "add NODE", Short: "Promote an observer to a voter of the metadata quorum", Args: cli.Positional("NODE"),
		Example: "  pawl cluster voters add 4",
		RunE: func(cmd *cobra.Command, args []string) error {
			return changeVoters(cmd.Context(), a, args[0], "added", func(ctx context.Context, client *kgo.Client, q *quorum, node int32) error {
				m, err := findMember(q.observers, node, q.voters, "is already a voter")
				if err != nil {
					return err
				}
				req := kmsg.NewPtrAddRaftVoterRequest()
				req.VoterID, req.VoterDirectoryID = node, m.directoryID
				req.TimeoutMillis = int32(time.Minute.Milliseconds())
				if m.host != "" {
					l := kmsg.NewAddRaftVoterRequestListener()
					l.Name, l.Host, l.Port = m.listenerName, m.host, m.port
					req.Listeners = append(req.Listeners, l)
				}
				resp, err := req.RequestWith(ctx, client)
				if err != nil {
					return err
				}
				return responseError(resp.ErrorCode, resp.ErrorMessage)
			})
		},
	}
}

func removeVoterCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "remove NODE", Short: "Remove a voter from the metadata quorum; it becomes an observer", Args: cli.Positional("NODE"),
		Example: "  pawl cluster voters remove 2",
		RunE: func(cmd *cobra.Command, args []string) error {
			return changeVoters(cmd.Context(), a, args[0], "removed", func(ctx context.Context, client *kgo.Client, q *quorum, node int32) error {
				// A node that is still an observer may have a promotion in progress, so the request is sent
				// for it too. errNotVoter is returned only if the controller confirms that the node is not a
				// voter.
				m, errNotVoter := findMember(q.voters, node, q.observers, "is not a voter")
				if errNotVoter != nil {
					// Look among the observers instead. This fails only if the node is in neither list.
					var err error
					if m, err = findMember(q.observers, node, nil, ""); err != nil {
						return err
					}
				}
				req := kmsg.NewPtrRemoveRaftVoterRequest()
				req.VoterID, req.VoterDirectoryID = node, m.directoryID
				resp, err := req.RequestWith(ctx, client)
				switch {
				case err != nil:
					return err
				case errNotVoter != nil && resp.ErrorCode == kerr.VoterNotFound.Code:
					return errNotVoter
				case resp.ErrorMessage != nil && resp.ErrorCode == kerr.RequestTimedOut.Code:
					// Refusals have this code too, so the advice for a timeout may be wrong.
					return errors.New(*resp.ErrorMessage)
				}
				return responseError(resp.ErrorCode, resp.ErrorMessage)
			})
		},
	}
}

// findMember returns node's entry in candidates. If the node is in others instead, the error reads "node
// N" followed by reason.
func findMember(candidates []quorumMember, node int32, others []quorumMember, reason string) (quorumMember, error) {
	hasID := func(m quorumMember) bool { return m.id == node }
	if i := slices.IndexFunc(candidates, hasID); i >= 0 {
		return candidates[i], nil
	}
	if slices.ContainsFunc(others, hasID) {
		return quorumMember{}, fmt.Errorf("node %d %s: see pawl cluster voters", node, reason)
	}
	return quorumMember{}, fmt.Errorf("node %d: no such node in the metadata quorum: see pawl cluster voters", node)
}

// responseError returns the error for a code, with the broker's message if there is one.
func responseError(code int16, message *string) error { return kclient.BrokerError(code, message) }

// changeVoters parses the node argument, applies change to the current quorum, and prints the result. verb
// is the word for the output, such as "added".
func changeVoters(ctx context.Context, a *cli.App, node, verb string, change func(context.Context, *kgo.Client, *quorum, int32) error) error {
	n, err := strconv.ParseInt(node, 10, 32)
	if err != nil || n < 0 {
		return cli.Usage("NODE %s: want a number", node)
	}
	return a.WithClient(ctx, "", func(ctx context.Context, client *kgo.Client) error {
		q, err := requireQuorum(ctx, client)
		if err != nil {
			return err
		}
		if err := change(ctx, client, q, int32(n)); err != nil {
			return err
		}
		return printDone(a, int32(n), verb, "the voters")
	})
}

// printDone prints a result such as "added node 4 to the voters". verb is "added" there, and object is "the
// voters".
func printDone(a *cli.App, node int32, verb, object string) error {
	return a.Print(struct {
		Node int32  `json:"node"`
		Done string `json:"done"`
	}{node, verb}, func(w io.Writer) {
		preposition := map[string]string{"added": "to", "removed": "from", "unregistered": "from"}[verb]
		fmt.Fprintf(w, "%s node %d %s %s\n", verb, node, preposition, object)
	})
}
