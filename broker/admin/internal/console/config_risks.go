package console

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// riskyChanges lists the changes of topic settings that can delete or lose records.
var riskyChanges = []struct {
	setting     string
	applies     func(before, after string) bool
	consequence string
}{
	{"retention.ms", lowered, "deletes older records"},
	{"retention.bytes", lowered, "deletes the oldest records of larger partitions"},
	{"cleanup.policy", gains("delete"), "deletes the records that are beyond retention"},
	{"cleanup.policy", gains("compact"), "deletes all but the latest record of each key"},
	{"delete.retention.ms", lowered, "deletes tombstones sooner"},
	{"min.compaction.lag.ms", lowered, "deletes overwritten records sooner"},
	{"max.compaction.lag.ms", lowered, "deletes overwritten records sooner"},
	{"remote.storage.enable", loses("true"), "deletes the uploaded records"},
	{"pawl.restore.pending", loses("true"), "starts retention and compaction in a topic that is being restored"},
	{"unclean.leader.election.enable", gains("true"), "can lose committed records in an election"},
	{"min.insync.replicas", lowered, "can lose acknowledged records when fewer nodes fail"},
	{"pawl.flush", gains("os"), "can lose acknowledged records in a power failure"},
}

// dataLossRisks describes how a change of a topic's effective settings can delete or lose records.
func dataLossRisks(before, after map[string]string) (risks []string) {
	for _, c := range riskyChanges {
		if from, to := before[c.setting], after[c.setting]; c.applies(from, to) {
			risks = append(risks, fmt.Sprintf("changing %s from %q to %q %s", c.setting, from, to, c.consequence))
		}
	}
	return risks
}

// lowered compares limits, of which a negative one is unlimited.
func lowered(before, after string) bool {
	limit := func(text string) int64 {
		n, _ := strconv.ParseInt(text, 10, 64) // the values are validated
		if n < 0 {
			return math.MaxInt64
		}
		return n
	}
	return limit(after) < limit(before)
}

// gains matches a value or list that has word only afterwards.
func gains(word string) func(before, after string) bool {
	return func(before, after string) bool {
		return !strings.Contains(before, word) && strings.Contains(after, word)
	}
}

func loses(word string) func(before, after string) bool {
	return func(before, after string) bool { return gains(word)(after, before) }
}
