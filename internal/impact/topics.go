package impact

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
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

// ChangeOffsetsRetention returns the effects of changing offsets.retention.minutes.
func ChangeOffsetsRetention(before, after int64) []Effect {
	if after >= before {
		return nil
	}
	reason := fmt.Sprintf("their committed offsets are deleted after %d minutes instead of %d", after, before)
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
const Unknown = "(the broker's default)"

// WriteLimits are the topic settings of settingRules whose broker defaults the nodes do not report.
var WriteLimits = []string{"max.decompressed.message.bytes", "message.timestamp.before.max.ms"}

// settingRules lists the changes of topic settings that can delete, lose or reject records.
var settingRules = []struct {
	setting     string
	policy      string // the rule applies only under this cleanup policy, if it is set
	applies     func(before, after string) bool
	kind        Kind
	held        bool // the trash delays the deletion
	consequence string
}{
	{"cleanup.policy", "", gains("delete"), Unreadable, true, "deletes the records that are beyond retention"},
	{"cleanup.policy", "", gains("compact"), Unreadable, false, "deletes all but the latest record of each key, and all records without a key"},
	{"retention.ms", "delete", lowered, Unreadable, true, "deletes older records"},
	{"retention.bytes", "delete", lowered, Unreadable, true, "deletes the oldest records of larger partitions"},
	{"delete.retention.ms", "compact", lowered, Unreadable, false, "deletes tombstones sooner"},
	{"min.compaction.lag.ms", "compact", lowered, Unreadable, false, "deletes overwritten records sooner"},
	{"max.compaction.lag.ms", "compact", lowered, Unreadable, false, "deletes overwritten records sooner"},
	{"remote.storage.enable", "", loses("true"), Unreadable, false, "deletes the uploaded records"},
	{"pawl.restore.pending", "", loses("true"), Unreadable, false, "starts retention and compaction in a topic that is being restored"},
	{"pawl.restore.pending", "", gains("true"), Unwritable, false, "rejects every producer"},
	{"max.message.bytes", "", below(1024), Unwritable, false, "rejects every larger batch, and drops the payload of a larger dead letter"},
	{"max.decompressed.message.bytes", "", below(1024), Unwritable, false, "rejects every compressed batch with a larger record"},
	{"message.timestamp.before.max.ms", "", below(1000), Unwritable, false, "rejects every record that takes longer to arrive"},
	{"unclean.leader.election.enable", "", gains("true"), LessDurable, false, "can lose committed records in an election"},
	{"min.insync.replicas", "", lowered, LessDurable, false, "can lose acknowledged records when fewer nodes fail"},
	{"pawl.commit", "", gains("quorum"), LessDurable, false, "can lose acknowledged records when a majority of the replicas lose their disks, instead of all"},
	{"pawl.flush", "", gains("os"), LessDurable, false, "can lose acknowledged records in a power failure"},
}

// Configure returns the effects of changing a topic's effective settings.
func Configure(topic string, before, after Settings, trash Trash) (effects []Effect) {
	policy, final := after("cleanup.policy"), false
	for _, r := range settingRules {
		from, to := before(r.setting), after(r.setting)
		if from == to || !mayHave(policy, r.policy) || !r.applies(from, to) {
			continue
		}
		reason := fmt.Sprintf("changing %s from %q to %q %s", r.setting, from, to, r.consequence)
		held := r.held && trash > NoTrash
		if held {
			reason += fmt.Sprintf(" in %v, or sooner if a disk runs short of space; set it back to keep them", trash)
		} else if r.kind == Unreadable {
			final = true
		}
		effects = append(effects, Effect{
			Kind: r.kind, Subject: topic, Topic: topic, Reason: reason,
			Held: held, Setting: r.setting, From: from, To: to,
		})
	}
	if final {
		effects = append(effects, trash.final(topic))
	}
	return effects
}

// lowered compares two limits, of which a negative one means none.
func lowered(from, to string) bool {
	before, fromErr := strconv.ParseInt(from, 10, 64)
	after, toErr := strconv.ParseInt(to, 10, 64)
	return toErr != nil || after >= 0 && (fromErr != nil || before < 0 || after < before)
}

// below matches a limit that is lowered to less than any application needs, as by a mistake of units.
func below(least int64) func(before, after string) bool {
	return func(before, after string) bool {
		n, err := strconv.ParseInt(after, 10, 64)
		return err == nil && n >= 0 && n < least && lowered(before, after)
	}
}

func has(value, word string) bool {
	return value != Unknown && strings.Contains(strings.ToLower(value), word)
}

func mayHave(value, word string) bool { return value == Unknown || has(value, word) }

// gains matches a value or list that has word only afterwards.
func gains(word string) func(before, after string) bool {
	return func(before, after string) bool { return !has(before, word) && mayHave(after, word) }
}

func loses(word string) func(before, after string) bool {
	return func(before, after string) bool { return gains(word)(after, before) }
}
