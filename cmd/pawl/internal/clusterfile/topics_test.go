package clusterfile

import (
	"strings"
	"testing"
)

func TestTopicsAreValidatedWithTheNewDefaults(t *testing.T) {
	const year, twoWeeks, tenDays = "31536000000", "1209600000", "864000000"
	n := start(t, "remote.log.storage.system.enable=true", "pawl.remote.url=file://"+t.TempDir())
	n.run(0, "topic create old --config remote.storage.enable=true", "")
	const topic = "{settings: {remote.storage.enable: true, local.retention.ms: " + twoWeeks + "}}"
	const file = "settings: {log.retention.ms: " + year + "}\ntopics: {old: " + topic + ", new: " + topic + "}" + end

	before := n.export()
	n.run(1, applyLine, strings.Replace(file, year, tenDays, 1), "exceeds retention.ms of "+tenDays)
	if after := n.export(); after != before {
		t.Errorf("the invalid file has changed the cluster:\n%s", after)
	}
	n.run(0, applyLine, file)
	if after := n.export(); strings.Count(after, year) != 1 || strings.Count(after, twoWeeks) != 2 {
		t.Errorf("want two topics that inherit their retention:\n%s", after)
	}
}

func TestDefaultDeadLetterTopicIsNoExtra(t *testing.T) {
	const takesDeadLetters = " --config errors.deadletterqueue.group.enable=true"
	n := start(t)
	n.run(0, "topic create dlq.workers"+takesDeadLetters, "") // as the brokers do for a group's first dead letter
	for _, file := range []string{"topics: {}" + end, "topics: {}\ngroups: {}" + end} {
		n.run(0, "cluster diff", file, "0 changes")
		n.run(0, pruneLine, file, "0 changes")
	}

	// A topic that a group names is the user's own.
	n.run(0, "topic create dlq.named"+takesDeadLetters, "")
	n.run(0, "group config mail --set errors.deadletterqueue.topic.name=dlq.named", "")
	n.run(1, "cluster diff", "topics: {}"+end, "topic dlq.named", "1 extra")
	n.run(0, pruneLine+" --dry-run", "topics: {}"+end, "topic dlq.named", "mail")
	n.run(0, pruneLine, "topics: {}\ngroups: {}"+end, "topic dlq.named")
	if left := n.export(); !strings.Contains(left, "dlq.workers") || strings.Contains(left, "dlq.named") {
		t.Errorf("want only dlq.workers:\n%s", left)
	}
}
