package offline

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/server/host"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// This file plans and applies `pawl recover logs` for one data directory.
//
// Package storage does the work through a salvage (storage.Salvage). Planning a salvage finds the intact
// batches of every log, and the offsets that are lost, without changing anything. Applying it rewrites the
// directory from those batches.
//
// This file checks that the directory's files belong together, describes the losses to the operator, and
// makes one decision for each corrupt log. Either the log is rebuilt: its lost offsets are given up, and the
// node serves the rest. Or it is left to replication: it stays offline until it has been copied from the
// partition's leader.

var (
	errLogsHealthy = errors.New("the logs are intact, so there is nothing to recover")
	errReplicated  = errors.New("has other replicas")
)

// lostSchemasAdvice is for a plan that gives up records of the schema registry's topic.
const lostSchemasAdvice = "the registry may give the ids of lost schemas to new ones; before clients register any, " +
	"run pawl cluster elect " + metadata.Schemas + " 0 --unclean --replica NODE, which skips those ids, and pawl backup restore --from URL --only-schemas"

const mirrorAdvice = "if the source still has all records of all partitions, start the node and delete the topic, which the link then copies again; " +
	"otherwise start the node, end the mirror with pawl link failover LINK --topic TOPIC, stop the node and repeat this command"

func recoverLogs(a *cli.App) *cobra.Command {
	var lastCopy bool
	cmd := &cobra.Command{
		Use:   "logs",
		Short: "Rebuild the logs from their intact records, and list the lost offsets",
		Long: `Rebuild the logs of a stopped node whose checkpoint, journal, indexes or segments are corrupt or missing. Every
intact batch keeps its offset, and consumers skip the lost offsets. The replaced files are kept in the directory "salvaged".

A partition that has other replicas is copied from its leader instead, so its lost offsets are left unfilled. If all
other replicas are lost or corrupt, add --last-copy; the rebuilt replica then leads only after an unclean election.
A mirror that has lost records is rebuilt only after its failover, since its link would take it for complete.

For a node with several directories, list all of them. Without the one that has the metadata log, topics are named by their
ids, and every partition is assumed to have other replicas.`,
		Example: "  pawl recover logs --data-dir /var/lib/pawl --dry-run\n  pawl recover logs --data-dir /var/lib/pawl --yes",
	}
	cmd.Flags().BoolVar(&lastCopy, "last-copy", false, "also rebuild partitions with other replicas, because those are lost or corrupt")
	return recoveryCommand(a, cmd, func(dirs []directory) (recoveryPlan, error) { return planNodeLogs(dirs, lastCopy) })
}

// logsPlan is the plan for one directory. Its exported fields are the output of --json.
type logsPlan struct {
	// Cause is the corruption of the checkpoint or journal, or empty.
	Cause string `json:"cause,omitempty"`
	// Interrupted says that the plan only completes an earlier recovery.
	Interrupted bool            `json:"interrupted,omitempty"`
	Partitions  []partitionLoss `json:"partitions"`
	// WithoutFiles lists the partitions that were either never written or are lost entirely.
	WithoutFiles     []string `json:"without_files,omitempty"`
	IntactPartitions int      `json:"intact_partitions"`
	ReplacedFiles    string   `json:"replaced_files"` // the directory that keeps the replaced files

	salvage *storage.Salvage
}

// partitionLoss describes a partition that is corrupt or may have lost records.
type partitionLoss struct {
	Topic     string        `json:"topic"`
	Partition int32         `json:"partition"`
	Start     record.Offset `json:"start"`
	End       record.Offset `json:"end"`
	Lost      []offsetRange `json:"lost"`
	// Uploaded has the offsets that are in the object store. They stay readable even if they are in Lost.
	Uploaded *offsetRange `json:"uploaded,omitempty"`
	// EndUnknown says that records from End on may be lost too.
	EndUnknown   bool `json:"end_unknown"`
	StartUnknown bool `json:"start_unknown"` // deleted records may be back
	// Transactions lists the transactions whose commit or abort markers may be lost.
	Transactions []transactionRange `json:"transactions_in_doubt,omitempty"`
	Replicated   bool               `json:"replicated"` // other nodes have, or may have, replicas
	// Rebuilt is false for a replica that stays offline until it is copied from the leader.
	Rebuilt bool `json:"rebuilt"`

	id       storage.LogID
	isMirror bool // only the source of its link may have the lost records
}

// offsetRange is the offsets from First to Last, inclusive.
type offsetRange struct {
	First record.Offset `json:"first"`
	Last  record.Offset `json:"last"`
}

// planLogs plans the recovery of the directory d. cat is the cluster metadata from the node's metadata log, and
// isMetadataDir says that d is the directory with that log. lastCopy is the flag --last-copy. If there is
// nothing to do, the error matches errLogsHealthy, or errReplicated if all corruption is left to replication.
func planLogs(d directory, cat catalog, isMetadataDir, lastCopy bool) (*logsPlan, error) {
	dir, fsys := d.path, d.files
	identity, err := host.ReadIdentity(fsys)
	if err != nil {
		return nil, err
	}
	salvage, err := storage.PlanSalvage(fsys, storage.DefaultConfig(), nil)
	if err != nil {
		return nil, err
	}
	p := &logsPlan{salvage: salvage, Interrupted: salvage.Interrupted, Partitions: []partitionLoss{}, ReplacedFiles: filepath.Join(dir, salvage.Dir)}
	if p.Interrupted {
		return p, nil
	}
	if salvage.Cause != nil {
		p.Cause = salvage.Cause.Error()
	}
	if err := rejectForeignFiles(cat, identity, salvage); err != nil {
		return nil, err
	}
	for i := range salvage.Logs {
		if err := p.addLog(cat, &salvage.Logs[i], lastCopy); err != nil {
			return nil, err
		}
	}

	if salvage.LogsMayBeMissing {
		// Whole logs may have vanished, so list the partitions that could be affected.
		p.listPartitionsWithoutFiles(cat, identity, isMetadataDir)
	} else if p.Cause == "" && len(p.Partitions) == 0 {
		// The salvage has found no loss. Only a full check can find corruption that cost no records.
		return p, p.findOtherCorruption(fsys)
	}
	// If the only corruption is in logs that are left to replication, applying the plan would achieve nothing.
	// p.Partitions[0] exists, because a plan without any corruption was returned above.
	rebuildsAny := slices.ContainsFunc(p.Partitions, func(l partitionLoss) bool { return l.Rebuilt })
	if p.Cause == "" && !salvage.LogsMayBeMissing && !rebuildsAny {
		if l := &p.Partitions[0]; l.isMirror {
			return nil, fmt.Errorf("%s-%d %w on the source of its link: %s", l.Topic, l.Partition, errReplicated, mirrorAdvice)
		}
		return nil, leftToReplicationError(cat, p.Partitions[0].id)
	}
	return p, nil
}

// leftToReplicationError returns an errReplicated with advice. example is one of the corrupt logs.
func leftToReplicationError(cat catalog, example storage.LogID) error {
	if errors.Is(cat.err, quorum.ErrNoLog) {
		return fmt.Errorf("only the metadata log tells whether a damaged partition such as %s %w: list all of the node's directories in --data-dir, "+
			"or add --last-copy if no other replica is intact", cat.partitionName(example), errReplicated)
	}
	return fmt.Errorf("every damaged partition, such as %s, %w: start the node, which copies it from the leader, "+
		"or add --last-copy if all of them are lost or corrupt", cat.partitionName(example), errReplicated)
}

// rejectForeignFiles returns an error if the logs, the metadata log and meta.properties seem to come from
// different nodes or clusters, as after files were copied to the wrong place. The sign of that is a foreign
// log: one whose topic the metadata knows neither as existing nor as deleted.
func rejectForeignFiles(cat catalog, identity host.Identity, salvage *storage.Salvage) error {
	const mixed = "the directory mixes files of different nodes or clusters"
	unknownTopic := func(id storage.LogID) error {
		return fmt.Errorf("the metadata has no topic for logs/%s.*. %s. Otherwise %s: move away the files that were copied here",
			id, olderMetadataAdvice(id), mixed)
	}
	if cat.err == nil && cat.node != identity.Node {
		return fmt.Errorf("%s: meta.properties belongs to node %d, and quorum to node %d", mixed, identity.Node, cat.node)
	}
	// UnusedLogs are those that have files, although storage records them as deleted or never created.
	for _, id := range salvage.UnusedLogs {
		if cat.isForeign(id) {
			return unknownTopic(id)
		}
	}
	// The checkpoint and the journal also list logs. They are taken to be this node's if they are intact and
	// list at least one log that is not foreign. Foreign logs that appear only in them are then tolerated.
	ownCheckpoint := salvage.Cause == nil && slices.ContainsFunc(salvage.Logs, func(l storage.SalvagedLog) bool { return !cat.isForeign(l.ID) })
	for _, l := range salvage.Logs {
		if cat.isForeign(l.ID) && l.HasFiles {
			return unknownTopic(l.ID)
		}
		// This foreign log has no files, so its offsets come from the checkpoint or the journal.
		if cat.isForeign(l.ID) && l.End > l.Start && !ownCheckpoint {
			return fmt.Errorf("the metadata has no topic for the log %s in the checkpoint or journal. %s. Otherwise %s: move away whichever of the two was copied here",
				l.ID, olderMetadataAdvice(l.ID), mixed)
		}
	}
	return nil
}

func olderMetadataAdvice(id storage.LogID) string {
	return fmt.Sprintf("If the metadata log is older than the logs, as after only its directory was restored from a backup, "+
		"leave the files in place and export the topic with pawl dump --records DIRS --topic %x", id.Topic[:])
}

// addLog counts a log as intact, or adds it to p.Partitions with what it has lost.
func (p *logsPlan) addLog(cat catalog, l *storage.SalvagedLog, lastCopy bool) error {
	intact := !l.Corrupt && !l.EndUnknown && !l.StartUnknown
	// A log whose loss the operator accepted in an earlier recovery also counts as intact.
	if intact || l.Accepted {
		p.IntactPartitions++
		return nil
	}
	if cat.image.Deleted(l.ID.Topic) {
		return nil // the node deletes this log when it starts
	}
	// If the metadata lacks the partition, assume other replicas unless the node is known to have been
	// alone.
	loss := partitionLoss{
		id: l.ID, Topic: cat.topicName(l.ID), Partition: l.ID.Partition,
		Start: l.Start, End: l.End, Lost: []offsetRange{}, EndUnknown: l.EndUnknown, StartUnknown: l.StartUnknown,
		Replicated: cat.inCluster,
	}
	if state, ok := cat.image.Partition(l.ID.Topic, l.ID.Partition); ok {
		loss.Replicated = !slices.Equal(state.Replicas, []metadata.NodeID{cat.node})
	}
	// Rebuilding fills lost offsets with gap batches, which cover a range of offsets and have no records. If
	// another replica still has those records, the two would diverge, so such a log is left to be copied
	// from the leader.
	// A link would never copy such a gap again, and would promote the mirror as complete.
	if t, ok := cat.image.TopicByID(l.ID.Topic); ok && t.Mirror != nil {
		loss.isMirror = t.Mirror.State == metadata.MirrorActive && (!loss.Replicated || lastCopy)
	}
	loss.Rebuilt = (!loss.Replicated || lastCopy) && !loss.isMirror || len(l.Lost) == 0
	for _, r := range l.Lost {
		loss.Lost = append(loss.Lost, offsetRange{r.From, r.To - 1})
	}
	if start, end := cat.uploaded(l.ID); start < end {
		loss.Uploaded = &offsetRange{start, end - 1}
	}
	// The missing offsets may have held the markers of transactions that were open there.
	if len(l.Lost) > 0 || l.EndUnknown {
		txns, err := readTxnOutcomes(p.salvage, l)
		if err != nil {
			return err
		}
		loss.Transactions = txns.interrupted
	}
	p.Partitions = append(p.Partitions, loss)
	return nil
}

// listPartitionsWithoutFiles fills p.WithoutFiles with the replicas that the metadata assigns to the
// directory dir, but that have no log in it. isMetadataDir is as in planLogs.
func (p *logsPlan) listPartitionsWithoutFiles(cat catalog, dir host.Identity, isMetadataDir bool) {
	found := map[storage.LogID]bool{}
	for _, l := range p.salvage.Logs {
		found[l.ID] = true
	}
	for state := range cat.image.PartitionsOf(cat.node) {
		id := storage.LogID{Topic: state.Topic, Partition: state.Index}
		if !found[id] && cat.isAssignedTo(id, dir, isMetadataDir) {
			p.WithoutFiles = append(p.WithoutFiles, cat.partitionName(id))
		}
	}
}

// findOtherCorruption looks for corruption that has cost no record, such as that of an index, and stores the
// first in p.Cause. It returns errLogsHealthy if it finds nothing that this command can repair.
func (p *logsPlan) findOtherCorruption(fsys vfs.FS) error {
	findings, err := storage.Check(fsys)
	if err != nil {
		return err
	}
	for i := range findings {
		if storage.Salvageable(&findings[i]) {
			p.Cause = findings[i].Error()
			return nil
		}
	}
	if len(findings) > 0 {
		return fmt.Errorf("%w; only the metadata log is corrupt: %v", errLogsHealthy, &findings[0])
	}
	return errLogsHealthy
}

func (p *logsPlan) describe(w io.Writer) {
	if p.Interrupted {
		fmt.Fprintf(w, "An earlier recovery was interrupted and will be completed. Its plan will be in %s.\n", filepath.Join(p.ReplacedFiles, "report.txt"))
		return
	}
	if p.Cause != "" {
		fmt.Fprintf(w, "Corrupt: %s\n", p.Cause)
	}
	for i := range p.Partitions {
		p.Partitions[i].describe(w)
	}
	if len(p.WithoutFiles) > 0 {
		fmt.Fprintf(w, "No files, so either never written or lost entirely: %s\n", strings.Join(p.WithoutFiles, " "))
	}
	if slices.Contains(p.WithoutFiles, metadata.Schemas+"-0") {
		fmt.Fprintf(w, "Unless another node has %s, %s\n", metadata.Schemas, lostSchemasAdvice)
	}
	fmt.Fprintf(w, "Intact partitions: %d\nReplaced files are kept in %s\n", p.IntactPartitions, p.ReplacedFiles)
}

func (l *partitionLoss) describe(w io.Writer) {
	facts := []string{fmt.Sprintf("log start %d, log end %d", l.Start, l.End)}
	for _, r := range l.Lost {
		facts = append(facts, fmt.Sprintf("offsets %d-%d are lost", r.First, r.Last))
	}
	if l.EndUnknown {
		facts = append(facts, advice.Sprintf("the end is unknown: any records from offset %d on are lost, and their offsets will be reused; "+
			"a group that has committed a later offset skips new records "+
			"until you run `pawl group seek GROUP --topic %s --partition %d --to %[1]d`", l.End, l.Topic, l.Partition))
	} else if len(l.Lost) == 0 {
		facts = append(facts, "no offset is lost")
	}
	if l.Uploaded != nil {
		facts = append(facts, fmt.Sprintf("offsets %d-%d are in the object store, and stay readable even if this disk has lost them",
			l.Uploaded.First, l.Uploaded.Last))
	}
	if l.StartUnknown {
		facts = append(facts, "the start is unknown: deleted records may be back")
	}
	if l.StartUnknown && l.Start > 0 { // only the checkpoint and the journal know the producers of deleted records
		facts = append(facts, "producers may be forgotten if all their records were deleted, so their retries may be appended again")
	}
	for _, t := range l.Transactions {
		facts = append(facts, fmt.Sprintf("the transaction of producer %d at offsets %d-%d may have lost its marker", t.Producer, t.First, t.Last))
	}
	if l.Topic == metadata.Schemas && l.Rebuilt && (len(l.Lost) > 0 || l.EndUnknown) {
		facts = append(facts, lostSchemasAdvice)
	}
	if l.isMirror && !l.Rebuilt {
		facts = append(facts, "not rebuilt, since it is a mirror: "+mirrorAdvice)
	} else if !l.Rebuilt {
		facts = append(facts, "not rebuilt: it will be copied from its leader (see --last-copy)")
	}
	fmt.Fprintf(w, "%s-%d: %s\n", l.Topic, l.Partition, strings.Join(facts, "\n  "))
}

func (p *logsPlan) apply() (string, error) {
	var report strings.Builder
	p.describe(&report)
	rebuilt := map[storage.LogID]bool{}
	for _, l := range p.Partitions {
		rebuilt[l.id] = l.Rebuilt
	}
	// accept reports whether a log may be served without its lost records. All may, except those that the
	// plan leaves to replication.
	accept := func(l *storage.SalvagedLog) bool {
		isRebuilt, listed := rebuilt[l.ID]
		return isRebuilt || !listed
	}
	err := p.salvage.Apply(storage.SalvageOptions{Report: report.String(), Accept: accept})
	return nextSteps(p.Partitions), err
}
