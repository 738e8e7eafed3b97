package monitor

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/internal/advice"
)

// corruptReplicas reports the corrupt local replicas.
func corruptReplicas(v *view) (problems []health.Problem) {
	for i := range v.Partitions {
		replica := &v.Partitions[i]
		if replica.Corruption == "" {
			continue
		}
		p := health.Problem{
			Kind: health.Corruption, Resource: health.Resource{Node: new(int32(v.Node)), Topic: replica.Topic, Partition: new(replica.Index)},
			Text: "the replica is corrupt but still in service", Cause: replica.Corruption, AffectsClients: replica.Leader,
		}
		if replica.Offline {
			p.Text = "the replica is corrupt and offline"
		}
		if replica.Repair == telemetry.RepairAwaitsJournal { // one cause for all of the node's replicas
			p.Cause = fmt.Sprintf("node %d has started without its journal: the volume is not mounted, or is empty, stale, corrupt or unreadable", v.Node)
			p.Evidence = []string{replica.Corruption}
		}
		next := corruptionAdvice(v, replica)
		if replica.Offline && v.Journal.Path != "" { // this precedes any advice that gives up records
			next = advice.New("if a node has started without its journal volume, mount that and restart the node, which restores its records").
				Or("otherwise ").Join(next)
		}
		problems = append(problems, advised(p, next))
	}
	return problems
}

// corruptionAdvice is to wait for the automatic repair from another replica, unless there is no such replica or none
// is known to be complete.
func corruptionAdvice(v *view, replica *telemetry.Partition) advice.Advice {
	state, ok := v.Image.Partition(replica.TopicID, replica.Index)
	onlyReplica := ok && len(state.Replicas) == 1
	lastEligibleLeader := ok && (replica.Leader || slices.Contains(state.ELR, v.Node)) && !state.CanSpare(v.Node)
	t, _ := v.Image.TopicByID(replica.TopicID)
	switch {
	case onlyReplica && t.Mirror != nil && t.Mirror.State == metadata.MirrorActive && t.InTrash():
		return advice.New("there is no other replica, and the mirror is in the trash: to give it up, run `pawl topic purge %s`", t.Name)
	case onlyReplica && t.Mirror != nil && t.Mirror.State == metadata.MirrorActive:
		return advice.New("there is no other replica: if the link's source still has all records of all partitions, run `pawl topic delete %s`, and the link copies the topic again", t.Name).
			Or("otherwise end the mirror with a failover of that topic, stop the node and run `pawl recover logs` on its data directory")
	case onlyReplica && (replica.Offline || t.Mirror.ReadOnly() || metadata.IsInternal(t.Name) || !metadata.TypedTopicConfig(t.Configs, v.Config).Delete):
		return advice.New("there is no other replica: stop the node and run `pawl recover logs` on its data directory")
	case onlyReplica:
		return advice.New("there is no other replica: delete the corrupt records with `pawl topic trim`")
	case lastEligibleLeader && replica.Offline:
		// No other replica can be elected cleanly.
		return advice.New("no other replica is known to be complete: to serve the records of one that is intact, "+
			"run `pawl cluster elect %s %d --unclean --replica NODE`", replica.Topic, replica.Index).
			Or("otherwise ").Join(repairAdvice(replica))
	}
	return repairAdvice(replica)
}

// repairAdvice says how the repair of a replicated partition is going, and what to do.
func repairAdvice(replica *telemetry.Partition) advice.Advice {
	const giveUp = "give up those records: stop the node of every replica, run `pawl recover logs --last-copy` on each, start them, " +
		"and run `pawl cluster elect %s %d --unclean`"
	switch {
	case replica.Repair == telemetry.RepairRunning:
		return advice.New("check the disk; repair is under way: the node copies the damaged range from another replica")
	case replica.Repair == telemetry.RepairRecopying:
		return advice.New("check the disk; repair is under way: the node copies the whole log once the leader has verified its own")
	case replica.Offline: // the node may not have asked the others for a copy
		return advice.New("start any stopped replica").Or("if none is intact, "+giveUp, replica.Topic, replica.Index)
	}
	return advice.New("no reachable replica has an intact copy: start the other replicas, or "+giveUp, replica.Topic, replica.Index)
}
