package offline

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/quorum/quorumrecovery"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file has the two plans of `pawl recover quorum`. A survivor is a node that still has its metadata
// log after a majority of the voters has lost theirs. quorumPlan makes one survivor the only voter of a new
// quorum, and rejoinPlan lets another survivor join that quorum.

// metadataLog describes a node's metadata log, so that an operator can compare survivors.
type metadataLog struct {
	ClusterID string          `json:"clusterId"`
	Node      quorum.NodeID   `json:"node"`
	Voters    []quorum.NodeID `json:"voters"`
	LastTerm  quorum.Term     `json:"lastTerm"`
	LastEntry quorum.Index    `json:"lastEntry"`
	Committed quorum.Index    `json:"committedEntry"`
	Topics    int             `json:"topics"`
	// Backup is the directory in which the files of the replaced log are kept.
	Backup string `json:"backup"`
	// Unknown describes the running nodes that could not be asked about the quorum.
	Unknown []string `json:"unknownNodes"`

	node *quorumrecovery.Directory
}

func describeLog(dir string, node *quorumrecovery.Directory, running *runningNodes) metadataLog {
	log := node.Log
	return metadataLog{
		ClusterID: running.clusterID, Node: log.Node, Voters: log.Voters, LastTerm: log.LastTerm, LastEntry: log.Last, Committed: log.Commit,
		Topics: node.Image.TopicCount(), Backup: filepath.Join(dir, node.BackupDir()), Unknown: running.unknown, node: node,
	}
}

func (l *metadataLog) describe(w io.Writer) {
	fmt.Fprintf(w, "node %d of cluster %s; the voters are %v\n", l.Node, l.ClusterID, l.Voters)
	fmt.Fprintf(w, "metadata log: last term %d, last entry %d (known to be committed: %d), %d topics\n", l.LastTerm, l.LastEntry, l.Committed, l.Topics)
	for _, node := range l.Unknown {
		fmt.Fprintf(w, "warning: cannot tell whether the quorum still works at %s\n", node)
	}
}

// quorumPlan makes a node the only voter of a new quorum.
type quorumPlan struct {
	metadataLog
	// Complete counts the partitions of which the node has all committed records.
	Complete int `json:"completePartitions"`
	// Offline lists the other partitions, which stay offline after the recovery.
	Offline []offlinePartition `json:"offlinePartitions"`
	// HoldsRetention says that retention and the trash delete nothing for a day.
	HoldsRetention bool `json:"holdsRetention"`

	needsMigration bool         // the metadata is below the floor
	recheck        func() error // that the quorum is still lost
}

type offlinePartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// HasReplica says that the node has a replica, which may lack committed records.
	HasReplica bool `json:"hasReplica"`
	// CompleteOn are the nodes that had all committed records.
	CompleteOn []metadata.NodeID `json:"completeOn"`
	// Compared are the replicas that may have trailed under quorum commit, and Needed of them had all committed records
	// between them.
	Compared []metadata.NodeID `json:"compared,omitempty"`
	Needed   int               `json:"needed,omitempty"`
}

// newQuorumPlan classifies every partition by whether the stopped node, whose data directory is dir, has all
// of its committed records.
func newQuorumPlan(dir string, node *quorumrecovery.Directory, running *runningNodes) *quorumPlan {
	plan := &quorumPlan{metadataLog: describeLog(dir, node, running), Offline: []offlinePartition{}, HoldsRetention: true}
	plan.needsMigration = node.Image.StoredLevel() < metadata.FloorLevel
	for t := range node.Image.AllTopics() {
		for p := range node.Image.Partitions(t.ID) {
			if node.HasAllCommitted(p) {
				plan.Complete++
				continue
			}
			members := slices.Sorted(slices.Values(slices.Concat(p.ISR, p.ELR)))
			o := offlinePartition{Topic: t.Name, Partition: p.Index, HasReplica: slices.Contains(p.Replicas, node.Node())}
			o.CompleteOn = slices.DeleteFunc(append([]metadata.NodeID{}, members...), func(n metadata.NodeID) bool { return !p.IsComplete(n) })
			if p.Quorum.Active() {
				o.Compared, o.Needed = members, int(p.Quorum.MaxBehind)+1
			}
			plan.Offline = append(plan.Offline, o)
		}
	}
	return plan
}

func (p *quorumPlan) describe(w io.Writer) {
	p.metadataLog.describe(w)
	fmt.Fprintf(w, "partitions: %d of %d are in sync on this node\n", p.Complete, p.Complete+len(p.Offline))
	fmt.Fprintf(w, `
Node %d becomes the only voter of a new quorum, with all entries of this log. The log's files are kept in %s.
The best survivor has the highest last term and, among those, the highest last entry.

Whatever the cluster did after this node last heard from a controller is lost: changes of topics, settings, users and
ACLs, and records that were written without this node.
`, p.Node, p.Backup)
	fmt.Fprint(w, `
A longer retention may be among those changes, so retention and the trash delete nothing for a day, unless a disk fills.
Check the settings, and end the wait with pawl cluster config --now.
`)
	if p.needsMigration {
		fmt.Fprint(w, "\nThe cluster is too old for this release to run as it is, and older releases may not open the result. Start every node with `pawl serve --upgrade`.\n")
	}
	if len(p.Offline) == 0 {
		return
	}
	fmt.Fprint(w, `
These partitions stay offline until a node in COMPLETE ON rejoins with its data directory (see --rejoin). Otherwise
pawl cluster elect TOPIC PARTITION --unclean brings one online with the loss shown.

`)
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	cli.Row(table, "TOPIC", "PARTITION", "COMPLETE ON", "LOSS")
	for _, o := range p.Offline {
		loss := "all records, unless another replica rejoins: this node has none"
		if o.HasReplica {
			loss = "the latest records: this node's replica is not in sync"
		}
		if o.Needed == 0 {
			cli.Row(table, o.Topic, o.Partition, o.CompleteOn, loss)
			continue
		}
		if slices.Contains(o.Compared, metadata.NodeID(p.Node)) {
			loss = "the latest records, if this node's replica was trailing"
		}
		cli.Row(table, o.Topic, o.Partition, fmt.Sprintf("any %d of %v", o.Needed, o.Compared), loss)
	}
	table.Flush()
	if slices.ContainsFunc(p.Offline, func(o offlinePartition) bool { return o.Needed > 0 }) {
		fmt.Fprint(w, "\nA partition with quorum commit needs that many of its replicas, to compare their logs. Unless all of them return, "+
			"it also waits for pawl.recovery.wait.ms.\n")
	}
	if slices.ContainsFunc(p.Offline, func(o offlinePartition) bool { return o.Topic == metadata.Schemas }) {
		fmt.Fprintf(w, "\nAfter an unclean election of %s, schemas may be missing; before clients register any, "+
			"run pawl backup restore --from URL --only-schemas.\n", metadata.Schemas)
	}
}

func (p *quorumPlan) apply() (string, error) {
	if err := p.recheck(); err != nil { // the confirmation may have taken long
		return "", err
	}
	if err := p.node.Recover(record.Timestamp(time.Now().UnixMilli())); err != nil {
		return "", err
	}
	return fmt.Sprintf("Recovered. Start node %d and the empty nodes with their usual flags, in any order. "+
		"An empty node needs --cluster-id %s unless --controllers is the cluster's first list and has several nodes.", p.Node, advice.Quote(p.ClusterID)), nil
}

// rejoinPlan discards the metadata log of a node whose quorum was recovered without it.
type rejoinPlan struct{ metadataLog }

// newRejoinPlan returns the plan of --rejoin. That requires a running node of a quorum that was recovered
// later than this node's. Without one, the error says whether the node's own quorum still has
// a controller.
func newRejoinPlan(dir string, node *quorumrecovery.Directory, running *runningNodes) (recoveryPlan, error) {
	if running.recoveredQuorumNode() == nil {
		if err := running.checkNoController(); err != nil {
			return nil, err
		}
		const message = "found no recovered quorum to join; start the recovered node, and name it with --brokers if it has moved"
		return nil, errors.New(strings.Join(append([]string{message}, running.unknown...), "; "))
	}
	return &rejoinPlan{describeLog(dir, node, running)}, nil
}

func (p *rejoinPlan) describe(w io.Writer) {
	p.metadataLog.describe(w)
	fmt.Fprintf(w, `
Node %d discards this log and joins the recovered quorum. The log's files are kept in %s.
The node keeps its partitions. Those of topics that the recovered quorum does not know stay on disk, and are not served.
`, p.Node, p.Backup)
}

func (p *rejoinPlan) apply() (string, error) {
	err := p.node.DiscardMetadataLog()
	return fmt.Sprintf("Done. Start node %d with its usual flags.", p.Node), err
}
