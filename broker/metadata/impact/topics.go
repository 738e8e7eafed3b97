package impact

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/setting"
)

// Trash is how long the trash keeps deleted topics and holds lowered retentions, in milliseconds.
type Trash int64

// The values of Trash that are no period.
const (
	NoTrash      Trash = 0
	UnknownTrash Trash = -1 // counts as none
)

func (t Trash) String() string {
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace((time.Duration(t) * time.Millisecond).String())
}

// final returns the effect of deleting records that the trash does not keep.
func (t Trash) final(topic string) Effect {
	reason := "the trash does not keep these records, so it cannot be undone"
	if t == UnknownTrash {
		reason = "the trash is not known to be on"
	}
	return Effect{Kind: Irreversible, Subject: topic, Topic: topic, Reason: reason}
}

// DeleteTopic returns the effects of deleting a topic.
func DeleteTopic(topic string, trash Trash) []Effect {
	e := Effect{Kind: Unreadable, Subject: topic, Reason: "the topic is deleted with all its records"}
	if topic == metadata.TransactionState {
		e.Reason += "; every open transaction then hangs and blocks consumers, until you abort it: see pawl txn find-hanging"
	}
	if trash <= NoTrash {
		return []Effect{e, trash.final(topic)}
	}
	e.Reason += fmt.Sprintf(", which pawl topic undelete can undo for %v, or less if a disk runs short of space", trash)
	e.Reason += "; pawl topic purge erases it"
	return []Effect{e}
}

// DeleteDeadLetters returns the effect on a share group of deleting its dead-letter topic.
func DeleteDeadLetters(topic, group string) Effect {
	reason := "its topic " + topic + " is deleted, so the dead letters there cannot be redriven"
	return Effect{Kind: Unreadable, Subject: "the dead-letter queue of group " + group, Reason: reason}
}

// ReleaseHold returns the effect of applying a lowered retention that the trash has delayed.
func ReleaseHold(topic string) Effect {
	reason := "its lowered retention applies at once, and deletes the records that the trash has kept"
	return Effect{Kind: Irreversible, Subject: topic, Topic: topic, Reason: reason}
}

// ResumeCleanup returns the effect of ending the hold of a migration.
func ResumeCleanup() Effect {
	const reason = "retention and compaction delete the records that their settings do not keep, and the offsets of idle groups expire"
	return Effect{Kind: Irreversible, Subject: "all topics", Reason: reason}
}

// Purge returns the effects of erasing a topic from the trash.
func Purge(topic string) []Effect {
	return []Effect{{Kind: Irreversible, Subject: topic, Reason: "the deleted topic is erased with all its records"}}
}

// PurgeStrayLogs returns the effects of deleting a node's logs of topics that the metadata does not know.
func PurgeStrayLogs(node int32) []Effect {
	reason := "its stray logs are erased; unless their topics were deleted, they may be the only copy of their records"
	return []Effect{{Kind: Irreversible, Subject: fmt.Sprint("node ", node), Reason: reason}}
}

// UndeleteOffline returns the effect of bringing back a partition that has no leader.
func UndeleteOffline(topic string, index int32) Effect {
	return Partition{Topic: topic, Index: index}.effect(Unreadable, true, "it is back, but has no leader; see pawl cluster health")
}

// Trim returns the effects of deleting the records of a partition below an offset, which bypasses the trash.
func Trim(topic string, index int32, before int64) []Effect {
	if before == 0 {
		return nil
	}
	e := Partition{Topic: topic, Index: index}.effect(Irreversible, false, "its records below offset %d are deleted, and the trash does not keep them", before)
	return []Effect{e}
}

// ChangeTrash returns the effects of changing the period of the trash. What is in the trash keeps its period.
func ChangeTrash(before, after Trash) []Effect {
	if after >= before {
		return nil
	}
	return []Effect{{Kind: LessDurable, Subject: "every topic", Reason: fmt.Sprintf("later deletions can be undone for %v instead of %v", after, before)}}
}

// ChangeOffsetsRetention returns the effects of changing offsets.retention.minutes, of which -1 is the longest.
func ChangeOffsetsRetention(before, after int64) []Effect {
	if uint64(after) >= uint64(before) {
		return nil
	}
	reason := fmt.Sprintf("their committed offsets are deleted after %d minutes instead of %d", after, before)
	if before < 0 {
		reason = fmt.Sprintf("their committed offsets are deleted after %d minutes instead of being kept", after)
	}
	return []Effect{{Kind: Irreversible, Subject: "idle groups", Reason: reason}}
}

// ReserveSetting is the broker setting of ChangeReserve.
const ReserveSetting = "pawl.disk.reserve.bytes"

// ChangeReserve returns the effects of changing the disks' reserve between two values, of which "" or -1 is the default.
func ChangeReserve(before, after string) []Effect {
	const maxDefault = 256 << 20
	parse := func(value string, byDefault int64) int64 {
		if n, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64); err == nil && n >= 0 {
			return n
		}
		return byDefault
	}
	if to := parse(after, maxDefault); parse(before, -1) != parse(after, -1) && to > parse(before, 0) {
		return []Effect{{Kind: Unwritable, Subject: "each disk with less free space than " + ReserveSetting,
			Reason: fmt.Sprintf("the reserve may rise, to at most %d bytes, and below twice that the trash erases its topics and ends the holds of lowered retentions", to)}}
	}
	return nil
}

// Settings returns the effective value of a topic setting, or Unknown.
type Settings func(name string) string

// Unknown stands for a default that the caller may not read. The worst is assumed of it.
const Unknown = setting.Unknown

// settingRule is one risk of a topic setting.
type settingRule struct {
	name string
	setting.Risk
}

// settingRules has the risks of all topic settings, by harm and name. RiskyDefaults names those of the settings that have
// a broker default.
var settingRules, RiskyDefaults = func() (rules []settingRule, inherited []string) {
	for _, d := range metadata.TopicConfigs() {
		for _, risk := range d.Traits.Risks {
			rules = append(rules, settingRule{d.Name, risk})
		}
		if len(d.Traits.Risks) > 0 && d.Inherits != nil {
			inherited = append(inherited, d.Name)
		}
	}
	slices.SortStableFunc(rules, func(a, b settingRule) int { return int(a.Harm - b.Harm) })
	return rules, inherited
}()

var harmKinds = [...]Kind{setting.Expires: Unreadable, setting.Deletes: Unreadable, setting.Rejects: Unwritable, setting.Endangers: LessDurable}

// Configure returns the effects of changing a topic's effective settings.
func Configure(topic string, before, after Settings, trash Trash) (effects []Effect) {
	policy, final := after("cleanup.policy"), false
	for _, r := range settingRules {
		from, to := before(r.name), after(r.name)
		if from == to || !setting.MayHave(policy, r.Policy) || !r.When(from, to) {
			continue
		}
		reason := fmt.Sprintf("changing %s from %q to %q %s", r.name, from, to, r.Text)
		held := r.Harm == setting.Expires && trash > NoTrash
		if held {
			reason += fmt.Sprintf(" in %v, or sooner if a disk runs short of space; set it back to keep them", trash)
		} else if harmKinds[r.Harm] == Unreadable {
			final = true
		}
		effects = append(effects, Effect{
			Kind: harmKinds[r.Harm], Subject: topic, Topic: topic, Reason: reason,
			Held: held, Setting: r.name, From: from, To: to,
		})
	}
	if final {
		effects = append(effects, trash.final(topic))
	}
	return effects
}
