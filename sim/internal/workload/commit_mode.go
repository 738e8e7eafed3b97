package workload

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/sequential"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// commitSwitch is the cluster-wide pawl.commit.
var commitSwitch = settingTarget{SettingKey: SettingKey{kmsg.ConfigResourceTypeBroker, metadata.CommitConfig}}

// commitMode is the workload that sets pawl.commit. After the load it checks that every partition follows its setting.
func commitMode(s *Set) hooks {
	mode := s.Config.Commit
	if mode == swarm.ISRCommit {
		return hooks{}
	}
	h := hooks{verify: func() {
		const check = "declarations follow pawl.commit"
		s.await(check, cluster.HealLimit, func() string { return pendingDeclaration(s) })
	}}
	if mode != swarm.QuorumByTopic {
		h.settings = []metadata.Config{{Name: metadata.CommitConfig, Value: "quorum"}}
	}
	if mode != swarm.QuorumByDefault {
		h.start = func() {
			client := s.newSequential("commit switcher", s.connect(0, commitConnections, s.requestTimeout()))
			client.ScheduleTurn(0)
			client.TakeTurns(func() { switchCommit(s, client) })
			s.background = append(s.background, client)
		}
	}
	return h
}

// withCommitMode adds pawl.commit to the configs of a topic that exists before the load.
func (s *Set) withCommitMode(t kafka.NewTopic) {
	if s.Config.Commit == swarm.QuorumByTopic && t.Configs != nil {
		t.Configs[metadata.CommitConfig] = "quorum"
	}
}

// switchCommit changes pawl.commit of a workload's topic, an internal topic or the cluster.
func switchCommit(s *Set, client *sequential.Client) {
	rng, names := client.Rand, []string{cluster.MainTopic}
	for t := range s.Check.Newest().Topics() {
		if metadata.IsInternal(t.Name) || slices.ContainsFunc(s.Topics(), func(own kafka.NewTopic) bool { return own.Name == t.Name }) {
			names = append(names, t.Name)
		}
	}
	target := settingTarget{SettingKey{kmsg.ConfigResourceTypeTopic, metadata.CommitConfig}, names[rng.IntN(len(names))]}
	value := "quorum"
	if s.Config.Commit == swarm.SwitchingCommit {
		value = []string{"quorum", "isr", ""}[rng.IntN(3)]
		if rng.IntN(2) == 0 {
			target = commitSwitch
		}
	}
	client.Describe(fmt.Sprintf("set %s=%s on %v %q", target.Name, value, target.Resource, target.resourceName))
	if resp, _ := client.Send(target.request(value)); kafka.ErrorCode(resp) == 0 {
		s.Count("commit mode changed")
	}
	client.ScheduleTurn(kernel.Between(rng, 0, max(300*time.Millisecond, cluster.Millis(s.Config.DurationMillis)/20)))
}

// pendingDeclaration describes a partition with a full ISR whose commits wait for more or fewer replicas than its
// settings say, or returns "".
func pendingDeclaration(s *Set) string {
	image := s.Check.Newest()
	for t := range image.Topics() {
		for p := range image.Partitions(t.ID) {
			if len(p.ISR) < len(p.Replicas) || p.Reassigning() || !s.Machine(p.Leader).Serving() {
				continue
			}
			want := 0
			if s.Check.Host.TopicConfig(s.Machine(p.Leader).Index, t.ID).QuorumCommit {
				want = len(p.ISR) - max(len(p.Replicas)/2+1, image.EffectiveMinISR(p))
			}
			if q := p.Quorum; int(q.MaxBehind) != want || want > 0 && (q.Epoch != p.LeaderEpoch || q.NextLeader != p.Leader) {
				return fmt.Sprintf("%s: %v, want max_behind=%d declared by this leader", t.Name, p, want)
			}
		}
	}
	return ""
}
