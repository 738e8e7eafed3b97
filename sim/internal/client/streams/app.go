// Package streams is a simulated Kafka Streams application, whose threads are the members of a streams group
// (KIP-1071). They process no records. They join, take and revoke tasks, and commit offsets.
package streams

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/checker/ownership"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
)

// The application's first subtopology reads Input and writes a repartition topic. The second reads that, and has
// state. Tasks have one numbering: 0 to 2 read the partitions of Input, and 3 and 4 are the stateful ones.
const (
	Group           = "streams-app"
	Input           = "streams-input"
	InputPartitions = 3

	repartitionTopic = Group + "-repartition"
	changelogTopic   = Group + "-changelog"
	statefulTasks    = 2
	numTasks         = InputPartitions + statefulTasks
)

// App is what the members share.
type App struct {
	// Timeout is the session timeout and the rebalance timeout.
	Timeout  time.Duration
	Standbys int // standby replicas of each stateful task
	// Redraws gives each restarted member another endpoint and rebalance timeout. That is never below Timeout.
	Redraws bool
	// Internal has the replication factor and the configs of the internal topics.
	Internal kafka.NewTopic
	// Active checks that no task is active on two members, by treating tasks as partitions. Held checks that no two
	// threads of a process hold the same task in any role, by treating each process as a group.
	Active, Held *ownership.Checker
	Count        func(event string)

	Members []*Member
}

func (a *App) topology() *kmsg.StreamsGroupHeartbeatRequestTopology {
	internal := func(name string, partitions int32) []kmsg.TopicInfo {
		topic := kmsg.TopicInfo{Topic: name, NumPartitions: partitions, ReplicationFactor: a.Internal.Replication}
		for _, key := range slices.Sorted(maps.Keys(a.Internal.Configs)) {
			topic.Configs = append(topic.Configs, kmsg.TopicInfoConfig{Key: key, Value: a.Internal.Configs[key]})
		}
		return []kmsg.TopicInfo{topic}
	}
	return &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
		{SubtopologyID: "0", SourceTopics: []string{Input}, RepartitionSinkTopics: []string{repartitionTopic}},
		{SubtopologyID: "1", RepartitionSourceTopics: internal(repartitionTopic, statefulTasks), StateChangelogTopics: internal(changelogTopic, 0)},
	}}
}

// role is what a member does for a task. Roles are ordered, so a move to a lesser one is a revocation.
type role uint8

const (
	none role = iota
	standby
	active
)

// assignment has a member's role for each task.
type assignment [numTasks]role

func taskID(number int) kmsg.TaskIDs {
	if number < InputPartitions {
		return kmsg.TaskIDs{SubtopologyID: "0", Partitions: []int32{int32(number)}}
	}
	return kmsg.TaskIDs{SubtopologyID: "1", Partitions: []int32{int32(number - InputPartitions)}}
}

// list returns the tasks of one role in the form of a heartbeat.
func (a assignment) list(r role) []kmsg.TaskIDs {
	list := []kmsg.TaskIDs{}
	for number := range a {
		if a[number] == r {
			list = append(list, taskID(number))
		}
	}
	return list
}

// add gives a role to the listed tasks. It fails for a task that does not exist or already has a role.
func (a *assignment) add(r role, list []kmsg.TaskIDs) error {
	for _, ids := range list {
		first, count := int32(0), int32(InputPartitions)
		if ids.SubtopologyID == "1" {
			first, count = InputPartitions, statefulTasks
		}
		for _, p := range ids.Partitions {
			if p < 0 || p >= count || a[first+p] != none {
				return fmt.Errorf("task %s_%d does not exist or is assigned twice", ids.SubtopologyID, p)
			}
			a[first+p] = r
		}
	}
	return nil
}

// atLeast returns the numbers of the tasks that have a role or a greater one.
func (a assignment) atLeast(r role) (numbers []int32) {
	for number := range a {
		if a[number] >= r {
			numbers = append(numbers, int32(number))
		}
	}
	return numbers
}

// intersect returns the lesser role of each task.
func (a assignment) intersect(b assignment) assignment {
	for number := range a {
		a[number] = min(a[number], b[number])
	}
	return a
}

// Unsettled says why the members' assignment is not complete and balanced, or their view of each other's
// endpoints is wrong. Otherwise it returns "".
func (a *App) Unsettled() string {
	var holders [numTasks][active + 1]int // the number of members, by task and role
	fewest, most := numTasks, 0           // active tasks of one member
	processes := map[string]bool{}
	endpoints := map[uint16]assignment{}
	for _, m := range a.Members {
		if m.epoch <= 0 || m.owned != m.assigned {
			return fmt.Sprintf("%s is at epoch %d, owns %v and is assigned %v", m.id, m.epoch, m.owned, m.assigned)
		}
		for number, r := range m.owned {
			holders[number][r]++
		}
		n := len(m.owned.atLeast(active))
		fewest, most = min(fewest, n), max(most, n)
		processes[m.process()] = true
		endpoints[m.port] = m.owned
	}
	for number, count := range holders {
		standbys := 0
		if number >= InputPartitions {
			standbys = min(a.Standbys, len(processes)-1)
		}
		if count[active] != 1 || count[standby] != standbys {
			return fmt.Sprintf("task %d has %d active and %d standby members, want 1 and %d", number, count[active], count[standby], standbys)
		}
	}
	if most > fewest+1 {
		return fmt.Sprintf("members have %d to %d active tasks", fewest, most)
	}
	for _, m := range a.Members {
		if !maps.Equal(m.endpoints, endpoints) {
			return fmt.Sprintf("%s has the endpoints %v, want %v", m.id, m.endpoints, endpoints)
		}
	}
	return ""
}

// Misdescribed says how a description differs from a stable group of the members, or returns "".
func (a *App) Misdescribed(g *kmsg.StreamsGroupDescribeResponseGroup) string {
	if g.State != "Stable" || len(g.Members) != len(a.Members) {
		return fmt.Sprintf("the group is %s with %d members", g.State, len(g.Members))
	}
	for _, described := range g.Members {
		tasks, err := newAssignment(described.Assignment.ActiveTasks, described.Assignment.StandbyTasks)
		matches := func(m *Member) bool {
			return m.id == described.MemberID && m.epoch == described.MemberEpoch && m.process() == described.ProcessID && m.owned == tasks
		}
		if err != nil || !slices.ContainsFunc(a.Members, matches) {
			return fmt.Sprintf("no member matches %s at epoch %d with the tasks %v", described.MemberID, described.MemberEpoch, tasks)
		}
	}
	return ""
}

func newAssignment(activeTasks, standbyTasks []kmsg.TaskIDs) (a assignment, err error) {
	if err := a.add(active, activeTasks); err != nil {
		return a, err
	}
	err = a.add(standby, standbyTasks)
	return a, err
}
