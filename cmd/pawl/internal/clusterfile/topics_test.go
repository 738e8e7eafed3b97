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
