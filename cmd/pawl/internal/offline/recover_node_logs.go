package offline

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// nodeLogsPlan is the plan of `pawl recover logs` for several directories.
type nodeLogsPlan struct {
	Directories []directoryPlan `json:"directories"`
}

type directoryPlan struct {
	Directory string    `json:"directory"`
	Plan      *logsPlan `json:"plan,omitempty"`
	// Unchanged is why the directory has no plan.
	Unchanged string `json:"unchanged,omitempty"`
}

// planNodeLogs plans the recovery of each directory. It fails if none needs one. dirs[0] must be the
// directory with the metadata log, if any. The result for a single directory is its logsPlan.
// lastCopy is the flag --last-copy, which also rebuilds the logs of partitions that have other replicas.
func planNodeLogs(dirs []directory, lastCopy bool) (recoveryPlan, error) {
	cat := readCatalog(dirs[0].files)
	var node nodeLogsPlan
	var unchanged []error
	for i, d := range dirs {
		isMetadataDir := i == 0
		plan, err := planLogs(d, cat, isMetadataDir, lastCopy)
		switch {
		case err == nil && len(dirs) == 1:
			return plan, nil
		case err == nil:
			node.Directories = append(node.Directories, directoryPlan{Directory: d.path, Plan: plan})
		// These two errors only mean that the directory is intact, or that replication will repair it.
		case errors.Is(err, errLogsHealthy) || errors.Is(err, errReplicated):
			node.Directories = append(node.Directories, directoryPlan{Directory: d.path, Unchanged: err.Error()})
			unchanged = append(unchanged, fmt.Errorf("%s: %w", d.path, err))
		default:
			return nil, fmt.Errorf("%s: %w", d.path, err)
		}
	}
	if len(unchanged) == len(dirs) {
		return nil, errors.Join(unchanged...)
	}
	return &node, nil
}

func (p *nodeLogsPlan) describe(w io.Writer) {
	for _, d := range p.Directories {
		if d.Plan == nil {
			fmt.Fprintf(w, "%s: %s\n", d.Directory, d.Unchanged)
			continue
		}
		fmt.Fprintf(w, "%s:\n", d.Directory)
		d.Plan.describe(w)
	}
}

func (p *nodeLogsPlan) apply() (string, error) {
	var losses []partitionLoss
	for _, d := range p.Directories {
		if d.Plan == nil {
			continue
		}
		if _, err := d.Plan.apply(); err != nil {
			return "", fmt.Errorf("%s: %w", d.Directory, err)
		}
		losses = append(losses, d.Plan.Partitions...)
	}
	return nextSteps(losses), nil
}

// nextSteps returns what the operator has to do after a recovery with these losses.
func nextSteps(losses []partitionLoss) string {
	next := "Recovered. Start the node."
	if slices.ContainsFunc(losses, func(l partitionLoss) bool { return l.Replicated && l.Rebuilt }) {
		next += " For each replicated partition that no other replica has intact, run pawl cluster elect TOPIC PARTITION --unclean --replica NODE."
	}
	if slices.ContainsFunc(losses, func(l partitionLoss) bool {
		return len(l.Transactions) > 0 || l.Topic == metadata.TransactionState && (len(l.Lost) > 0 || l.EndUnknown)
	}) {
		next += " Then look for transactions without a marker with pawl txn find-hanging."
	}
	return next
}
