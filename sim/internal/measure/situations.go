package measure

// This file says what a scenario must give for a partition. It uses the scenario and the checker's model of the logs, and
// never the cluster's ISR or ELR, so that a bug in those cannot excuse itself.

import (
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/scenariofile"
)

// Situation is a row of the table "After a power cut" in docs/applications/guarantees.md. Several can apply at once.
type Situation string

// The situations. Their names are a stable interface.
const (
	Ordinary      Situation = "ordinary"
	NoMajority    Situation = "no majority"
	FewReplicas   Situation = "too few replicas"
	NewestAbsent  Situation = "newest log absent"
	NewestEmptied Situation = "newest log emptied"
	OldCopyLed    Situation = "old copy elected"
	NoWitness     Situation = "no witness"
	Unsynced      Situation = "unsynced writes"
	Unclean       Situation = "unclean election"
)

// Rule says how a partition may differ from one that resumes without an operator, and with all its committed records.
type Rule struct {
	MayWait         bool // it stays stopped while a node is absent
	MayLose         bool // committed records
	MayNeedOperator bool // health fails, and the partition may stay stopped, until an operator elects a replica
	MustReport      bool // health reports replica-diverged
}

// Rules has the rule of each situation.
func Rules() map[Situation]Rule {
	return map[Situation]Rule{
		Ordinary:      {},
		NoMajority:    {MayWait: true},
		FewReplicas:   {MayWait: true},
		NewestAbsent:  {MayWait: true},
		NewestEmptied: {MayLose: true, MayNeedOperator: true},
		OldCopyLed:    {MayLose: true, MayNeedOperator: true, MustReport: true},
		NoWitness:     {MayLose: true, MayNeedOperator: true},
		Unsynced:      {MayLose: true, MayNeedOperator: true},
		Unclean:       {MayLose: true},
	}
}

// witnessAfter is the time after a commit in which a follower learns of it, and saves its high watermark.
const witnessAfter = 300 * time.Millisecond

// facts is what the scenario and the model say about one partition.
type facts struct {
	scenariofile.TopicConfig
	hasMajority bool
	// absent counts the replicas whose node has a fault without an end, and emptied the others whose disk was replaced after
	// the partition's last commit.
	absent, emptied int
	// returnsEmptied says that the disk of an absent replica was replaced since then, which shows only after the repair.
	returnsEmptied bool
	// remounted counts the others that have run without their journal volume since then, which can cost their eligibility.
	remounted int
	// hasCurrent says that a replica took part in the last commit, and has had no fault since.
	hasCurrent bool
	// hasLost says that the model has lost committed records.
	hasLost bool
	// lostWrites says that the topic has pawl.flush=os, and a replica has lost power.
	lostWrites bool
	// outlived says that a replica is absent, and all others had lost power before its fault began.
	outlived bool
	// oldCopyMayLead says that the model has lost committed records to a damaged disk, and that the settings or the
	// absence of their intact copies explain that.
	oldCopyMayLead bool
	// hasWitness says that an intact replica had one of those records for witnessAfter, and still has it.
	hasWitness bool
}

// lacksNewest reports whether the missing replicas suffice for a commit, and no other can show that they have made none.
func (f facts) lacksNewest() bool {
	missing := f.absent + f.emptied + f.remounted
	mayTrail := f.QuorumCommit && missing > f.Replication/2
	// Replicas that lose unsynced writes while the leader seems to run are forgotten as former members.
	onlyAbsentIsComplete := f.lostWrites && f.outlived && !f.hasCurrent && !f.QuorumCommit
	return (missing >= f.MinISR && (!f.hasCurrent || mayTrail) || onlyAbsentIsComplete) && !f.Unclean
}

// mustHaveLeader reports whether a healthy replica must lead, and so take writes with acks=1, even if too few remain for a commit.
func (f facts) mustHaveLeader() bool {
	return f.hasMajority && f.absent < f.Replication && !f.lacksNewest()
}

// situations returns those that apply to a partition.
func (f facts) situations() (all []Situation) {
	lacksNewest := f.lacksNewest()
	switch {
	case !f.hasMajority:
		all = append(all, NoMajority)
	case f.Replication-f.absent < f.MinISR:
		all = append(all, FewReplicas)
	case lacksNewest && f.absent > 0:
		all = append(all, NewestAbsent)
	}
	trustsEmptied := (f.emptied > 0 || f.returnsEmptied) && lacksNewest && f.MinISR == 1
	if trustsEmptied || f.emptied > 0 && f.lostWrites {
		all = append(all, NewestEmptied)
	}
	switch {
	case f.oldCopyMayLead && f.hasWitness && !f.Unclean:
		all = append(all, OldCopyLed)
	case f.oldCopyMayLead:
		all = append(all, NoWitness)
	case f.lostWrites && f.hasLost:
		all = append(all, Unsynced)
	case f.Unclean:
		all = append(all, Unclean)
	}
	if all == nil {
		return []Situation{Ordinary}
	}
	return all
}

// Judgement compares what happened to a partition with its situations. The JSON names are a stable interface.
type Judgement struct {
	Topic      string      `json:"topic"`
	Partition  int32       `json:"partition"`
	Situations []Situation `json:"situations"`
	// Awaits has the ids of the absent nodes for which the partition may wait.
	Awaits []int `json:"awaits,omitempty"`
	// Stopped says that the partition took no writes when the load ended.
	Stopped bool `json:"stopped,omitempty"`
	// Lost says that committed records were lost.
	Lost bool `json:"lost,omitempty"`
	// Reported says that health reported replica-diverged.
	Reported bool `json:"reported,omitempty"`
	// Repaired says that the simulated operator acted on the partition.
	Repaired bool `json:"repaired,omitempty"`
}

// Rule combines the rules of the partition's situations.
func (j Judgement) Rule() (all Rule) {
	for _, s := range j.Situations {
		r := Rules()[s]
		all = Rule{all.MayWait || r.MayWait, all.MayLose || r.MayLose, all.MayNeedOperator || r.MayNeedOperator, all.MustReport || r.MustReport}
	}
	return all
}

// Name returns the partition's name.
func (j Judgement) Name() string {
	return history.Partition{Topic: j.Topic, Index: j.Partition}.String()
}

// Describe lists the situations.
func (j Judgement) Describe() string {
	var names []string
	for _, s := range j.Situations {
		names = append(names, string(s))
	}
	return strings.Join(names, ", ")
}

// The results of Violation.
const (
	lostCommitted = "has lost committed records"
	lostSilently  = "has lost committed records that an intact replica had, and health does not report it"
	NeedsOperator = "needs an operator"
)

// Violation says how the partition has broken its rule, or returns "". Whether it may stay stopped is in its Stall.
func (j Judgement) Violation() string {
	switch rule := j.Rule(); {
	case j.Lost && !rule.MayLose:
		return lostCommitted
	case rule.MustReport && !j.Reported:
		return lostSilently
	case (j.Reported || j.Repaired) && !rule.MayNeedOperator:
		return NeedsOperator
	}
	return ""
}

// stallReason says why the partition may stay stopped, or returns "".
func (j Judgement) stallReason() StallReason {
	switch {
	case slices.Contains(j.Situations, NoMajority):
		return noMajority
	case slices.Contains(j.Situations, FewReplicas):
		return fewReplicas
	case slices.Contains(j.Situations, NewestAbsent):
		return newestAbsent
	case slices.Contains(j.Situations, NewestEmptied):
		return lostRecords
	case j.Reported && j.Rule().MayNeedOperator:
		return diverged
	}
	return ""
}
