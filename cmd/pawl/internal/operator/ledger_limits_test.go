package operator

import (
	"maps"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Each case permits the loss of exactly the first of two records, or of none.
func TestLedgerAcceptsOnlyTheExplainedLoss(t *testing.T) {
	const compact = "topic config orders --set cleanup.policy=compact"
	for name, c := range map[string]struct {
		job          *job
		trashDefault string // the default retention while the topic is in the trash
		ownRetention bool
		firstMayGo   bool
	}{
		"overlapped compaction":          {job: &job{command: command{line: compact}, overlapped: true}, firstMayGo: true},
		"compaction that was never seen": {job: &job{command: command{line: compact}}},
		"compaction of another topic":    {job: &job{command: command{line: "topic config audit --set cleanup.policy=compact"}, overlapped: true}},
		"lowered default in the trash":   {trashDefault: "3600000", firstMayGo: true},
		"unchanged default in the trash": {trashDefault: "-1"},
		"own retention in the trash":     {trashDefault: "3600000", ownRetention: true},
		"below the local start":          {job: &job{command: command{line: disableTiering}}, firstMayGo: true},
		"unconfirmed end of tiering":     {job: &job{command: command{line: "topic config orders --set remote.storage.enable=false"}}},
	} {
		t.Run(name, func(t *testing.T) {
			id, now := topicID{1}, time.Now()
			records := []entry{{offset: 0, key: "k", millis: now.Add(-2 * time.Hour).UnixMilli()}, {offset: 1, key: "k", millis: now.UnixMilli()}}
			observe := func(held map[entry]bool) *observation {
				return &observation{topics: map[string]*topic{"orders": {
					name: "orders", id: id, inheritsRetention: !c.ownRetention, partitions: []*partition{{records: held, localStart: 1}},
					settings: []settings{{"retention.ms": "-1", "retention.bytes": "-1", "cleanup.policy": "delete", "remote.storage.enable": "true", "local.retention.ms": "-2"}},
				}}}
			}
			for i, lost := range records {
				all := map[entry]bool{records[0]: true, records[1]: true}
				w, before := &world{ledger: ledger{}}, observe(all)
				w.ledger.record(before)
				if c.job != nil {
					w.jobs = []*job{c.job}
				} else {
					w.jobs = []*job{{command: command{line: "topic delete orders"}}}
					trashed := &observation{defaultRetentions: []string{c.trashDefault},
						trash: []wire.TrashedTopic{{Topic: "orders", TrashName: metadata.TrashName("orders", metadata.TopicID(id)), ExpiresAt: now.Add(time.Hour).UnixMilli()}}}
					if err := w.checkRecords(trashed, before); err != nil {
						t.Fatal(err)
					}
					w.ledger.record(trashed)
				}
				rest := maps.Clone(all)
				delete(rest, lost)
				if err := w.checkRecords(observe(rest), before); (err == nil) != (i == 0 && c.firstMayGo) {
					t.Errorf("the loss of offset %d gives %v", i, err)
				}
			}
		})
	}
}
