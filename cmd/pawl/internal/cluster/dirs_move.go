package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/plural"
)

// dirMove is the move of a replica between two data directories of its node.
type dirMove struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Node      int32  `json:"node"` // negative until it is known
	From      string `json:"from"`
	To        string `json:"to"`   // with --cancel, empty until start sets it to From
	Done      bool   `json:"done"` // false if the move continues in the background

	sizeBytes int64 // of the replica when the move began
}

func dirsMoveCommand(a *cli.App) *cobra.Command {
	var m dirMove
	var cancel, noWait bool
	cmd := &cobra.Command{
		Use: "move TOPIC PARTITION --to DIRECTORY", Short: "Move a replica to another data directory of its node",
		Long: `Move a replica to another data directory of the same node. The replica keeps serving while it is copied. The command waits
for completion. If it is interrupted, the move continues; see pawl cluster dirs. A restart of the node cancels the move.`,
		Args: cli.Positional("TOPIC", "PARTITION"),
		Example: `  pawl cluster dirs move orders 0 --node 2 --to /mnt/disk2/pawl
  pawl cluster dirs move orders 0 --node 2 --cancel`,
		RunE: func(cmd *cobra.Command, args []string) error {
			partition, err := strconv.ParseInt(args[1], 10, 32)
			switch {
			case err != nil || partition < 0:
				return cli.Usage("PARTITION %s: want a number", args[1])
			case (m.To != "") == cancel: // neither or both
				return cli.Usage("want either --to or --cancel")
			case m.Node < 0:
				return cli.Usage("--node %d: want a node id", m.Node)
			case !cmd.Flags().Changed("node"):
				m.Node = -1
			}
			m.Topic, m.Partition = args[0], int32(partition)
			if err := a.WithClient(cmd.Context(), m.Topic, m.start); err != nil {
				return err
			}
			m.Done = !noWait
			if !noWait {
				if err := m.await(cmd.Context(), a); err != nil {
					return err
				}
			}
			return a.Print(m, func(w io.Writer) {
				if cancel {
					fmt.Fprintf(w, "cancelled the move of %s on node %d; it stays in %s\n", m.name(), m.Node, m.To)
					return
				}
				cli.Row(w, "PARTITION", "NODE", "FROM", "TO")
				cli.Row(w, m.name(), m.Node, m.From, m.To)
			})
		},
	}
	cmd.Flags().Int32Var(&m.Node, "node", 0, "node of the replica (default the only replica's)")
	cmd.Flags().StringVar(&m.To, "to", "", "target directory, as pawl cluster dirs prints it")
	cmd.Flags().BoolVar(&cancel, "cancel", false, "cancel the move and keep the replica where it is")
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "do not wait for the move to complete")
	return cmd
}

func (m *dirMove) name() string { return partitionName(m.Topic, m.Partition) }

// start fills in the node and the present directory, and asks the node for the move. An empty m.To means
// --cancel, which is requested as a move to the directory that the replica is already in.
func (m *dirMove) start(ctx context.Context, client *kgo.Client) error {
	if err := m.findNode(ctx, client); err != nil {
		return err
	}
	rows, err := m.describe(ctx, client, m.Node)
	if err != nil {
		return err
	}
	var paths []string
	moving := false
	for _, row := range rows {
		paths = append(paths, row.Dir)
		moving = moving || len(row.Incoming) > 0
		if len(row.Replicas) > 0 {
			m.From, m.sizeBytes = row.Dir, row.Replicas[0].Bytes
		}
	}
	switch {
	case m.From == "":
		return fmt.Errorf("the replica of %s on node %d is offline or not open yet; see pawl cluster health", m.name(), m.Node)
	case m.To == "" && !moving:
		return fmt.Errorf("%s: nothing to cancel on node %d", m.name(), m.Node)
	case m.To == "":
		m.To = m.From
	// Accept another spelling of a listed path, such as one with a trailing slash.
	case !slices.Contains(paths, m.To):
		m.To = path.Clean(m.To)
	}
	i := slices.Index(paths, m.To)
	if i < 0 {
		markMetadataOnly(ctx, kadm.NewClient(client), rows)
		return m.errNotInLogDirs(rows)
	}

	err = m.sendRequest(ctx, client)
	// If the node lists the directory but rejects it as unknown, it is its metadata.log.dir.
	if errors.Is(err, kerr.LogDirNotFound) {
		rows[i].MetadataOnly = true
		return fmt.Errorf("%w; it is only for the metadata log", m.errNotInLogDirs(rows))
	}
	if err != nil {
		return fmt.Errorf("cannot move %s to %s on node %d: %w", m.name(), m.To, m.Node, m.explain(err, &rows[i]))
	}
	return nil
}

// describe returns every directory of the nodes, but only this partition's replicas.
func (m *dirMove) describe(ctx context.Context, client *kgo.Client, nodes ...int32) ([]dirRow, error) {
	return describeDirs(ctx, client, brokerSet{ids: nodes}, []kmsg.DescribeLogDirsRequestTopic{{Topic: m.Topic, Partitions: []int32{m.Partition}}})
}

// errNotInLogDirs returns the error for a target that cannot take replicas.
func (m *dirMove) errNotInLogDirs(rows []dirRow) error {
	var paths []string
	for _, row := range rows {
		if !row.MetadataOnly {
			paths = append(paths, row.Dir)
		}
	}
	return fmt.Errorf("%s is not one of the log.dirs of node %d, which are %s", m.To, m.Node, strings.Join(paths, ", "))
}

// findNode checks that the node has a replica, or chooses the node of the only one.
func (m *dirMove) findNode(ctx context.Context, client *kgo.Client) error {
	if metadata.IsTrashName(m.Topic) {
		return m.findTrashedNode(ctx, client)
	}
	topics, err := kadm.NewClient(client).ListTopicsWithInternal(ctx, m.Topic)
	if err == nil {
		err = topics.Error()
	}
	if err != nil {
		return err
	}
	p, ok := topics[m.Topic].Partitions[m.Partition]
	if !ok {
		return fmt.Errorf("%s: no such partition: the topic has %d", m.name(), len(topics[m.Topic].Partitions))
	}
	return m.chooseNode(p.Replicas)
}

// findTrashedNode asks the nodes for their replicas, since a Metadata response omits the trash.
func (m *dirMove) findTrashedNode(ctx context.Context, client *kgo.Client) error {
	s := &clusterState{}
	if err := s.fetchBrokers(ctx, client); err != nil {
		return err
	}
	rows, err := m.describe(ctx, client, s.unfencedBrokers()...)
	var replicas []int32
	for _, row := range rows {
		if len(row.Replicas) > 0 {
			replicas = append(replicas, row.Node)
		}
	}
	if err != nil && !slices.Contains(replicas, m.Node) {
		return err
	} else if len(replicas) == 0 {
		return fmt.Errorf("%s has no online replica; see pawl cluster dirs --replicas", m.name())
	}
	return m.chooseNode(replicas)
}

func (m *dirMove) chooseNode(replicas []int32) error {
	switch {
	case m.Node < 0 && len(replicas) == 1:
		m.Node = replicas[0]
	case m.Node < 0:
		return fmt.Errorf("%s has replicas on nodes %s; choose one with --node", m.name(), formatIDs(replicas))
	case !slices.Contains(replicas, m.Node):
		return fmt.Errorf("%s has no replica on node %d, only on %s", m.name(), m.Node, formatIDs(replicas))
	}
	return nil
}

func (m *dirMove) sendRequest(ctx context.Context, client *kgo.Client) error {
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	req.Dirs = []kmsg.AlterReplicaLogDirsRequestDir{{
		Dir: m.To, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: m.Topic, Partitions: []int32{m.Partition}}},
	}}
	resp, err := req.RequestWith(ctx, client.Broker(int(m.Node)))
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return errors.New("the response has no result")
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// explain adds the cause of a rejection, since the response has no error message.
func (m *dirMove) explain(err error, target *dirRow) error {
	switch {
	case errors.Is(err, kerr.InvalidReplicaAssignment):
		return errors.New("the directory is cordoned; see the node's cordoned.log.dirs")
	case !errors.Is(err, kerr.KafkaStorageError):
		return err
	case target.State == "offline":
		return errors.New("the directory is offline")
	case target.UsableBytes >= 0 && m.sizeBytes >= target.UsableBytes:
		return fmt.Errorf("the replica has %s, and the directory %s free", plural.Bytes(m.sizeBytes), plural.Bytes(target.UsableBytes))
	}
	return fmt.Errorf("%w; see pawl cluster health", err)
}

// await waits until the node has no move of the replica, and fails unless it is then in the target.
func (m *dirMove) await(ctx context.Context, a *cli.App) error {
	var set kadm.TopicsSet
	set.Add(m.Topic, m.Partition)
	defer a.Progress("")
	arrived := false
	err := a.Watch(ctx, m.Topic, func(ctx context.Context, admin *kadm.Client) (bool, error) {
		described, err := admin.DescribeBrokerLogDirs(ctx, m.Node, set)
		moving := false
		described.EachPartition(func(p kadm.DescribedLogDirPartition) {
			// The future replica is the copy in the target directory, and exists only during the move.
			if !p.IsFuture {
				arrived = p.Dir == m.To
				return
			}
			moving = true
			a.Progress(fmt.Sprintf("%s of %s copied", plural.Bytes(p.Size), plural.Bytes(max(m.sizeBytes, p.Size))))
		})
		return !moving, err
	})
	switch {
	case err != nil:
		return fmt.Errorf("%w; the move may continue: see pawl cluster dirs", err)
	case !arrived:
		return fmt.Errorf("%s is not in %s: the move was cancelled or has failed; see the log of node %d", m.name(), m.To, m.Node)
	}
	return nil
}
