package operator

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// tieredTopic returns the observation of a topic that keeps every record.
func tieredTopic(id topicID, p *partition) *topic {
	return &topic{name: "orders", id: id, partitions: []*partition{p}, settings: []settings{{
		"retention.ms": "-1", "retention.bytes": "-1", "cleanup.policy": "delete", "remote.storage.enable": "true", "local.retention.ms": "-2",
	}}}
}

// Each case permits the loss of exactly the first of two records, or of none.
func TestLedgerAcceptsOnlyTheExplainedLoss(t *testing.T) {
	const compact = "topic config orders --set cleanup.policy=compact"
	const untier, deletesUploaded = "topic config orders --set remote.storage.enable=false", "this deletes the uploaded records"
	const lowerDefault, losesOrders = "cluster config --unset log.retention.ms", "records of orders become unreadable"
	for name, c := range map[string]struct {
		job          *job
		output       string // of the job
		oneNode      string // the retention by a second node's default
		trashDefault string // the default retention while the topic is in the trash
		ownRetention bool
		firstMayGo   bool
	}{
		"overlapped compaction":           {job: &job{command: command{line: compact}, overlapped: true}, firstMayGo: true},
		"compaction that was never seen":  {job: &job{command: command{line: compact}}},
		"compaction of another topic":     {job: &job{command: command{line: "topic config audit --set cleanup.policy=compact"}, overlapped: true}},
		"lowered default in the trash":    {trashDefault: "3600000", firstMayGo: true},
		"unchanged default in the trash":  {trashDefault: "-1"},
		"own retention in the trash":      {trashDefault: "3600000", ownRetention: true},
		"below the local start":           {job: &job{command: command{line: disableTiering}}, firstMayGo: true},
		"unconfirmed end of tiering":      {job: &job{command: command{line: untier}}},
		"tiering confirmed earlier":       {job: &job{command: command{line: untier}}, output: deletesUploaded, firstMayGo: true},
		"that plan from another command":  {job: &job{command: command{line: "topic config orders --set segment.ms=1"}}, output: deletesUploaded},
		"announced retention of a node":   {job: &job{command: command{line: lowerDefault}}, output: losesOrders, oneNode: "3600000", firstMayGo: true},
		"unannounced retention of a node": {job: &job{command: command{line: lowerDefault}}, oneNode: "3600000"},
	} {
		t.Run(name, func(t *testing.T) {
			id, now := topicID{1}, time.Now()
			records := []entry{{offset: 0, key: "k", millis: now.Add(-2 * time.Hour).UnixMilli()}, {offset: 1, key: "k", millis: now.UnixMilli()}}
			observe := func(held map[entry]bool) *observation {
				orders := tieredTopic(id, &partition{records: held, localStart: 1})
				orders.inheritsRetention = !c.ownRetention
				if c.oneNode != "" {
					orders.settings = append(orders.settings, maps.Clone(orders.settings[0]))
					orders.settings[1]["retention.ms"] = c.oneNode
				}
				return &observation{topics: map[string]*topic{"orders": orders}}
			}
			for i, lost := range records {
				all := map[entry]bool{records[0]: true, records[1]: true}
				w, before := &world{ledger: ledger{}, hasNodeRetention: c.oneNode != ""}, observe(all)
				w.ledger.record(before)
				if c.job != nil {
					w.jobs = []*job{c.job}
					fmt.Fprintln(&c.job.stdout, c.output)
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

// A replica that has skipped uploaded records cannot serve them without the store. Nothing excuses their loss.
func TestLedgerAcceptsSkippedRecordsAsUnreadableOnlyInAnOutage(t *testing.T) {
	for name, c := range map[string]struct {
		command, localRetention string
		storeAway, lost, ok     bool
	}{
		"skipped":            {command: skipUploaded, localRetention: "3600000", storeAway: true, ok: true},
		"lost":               {command: skipUploaded, localRetention: "3600000", storeAway: true, lost: true},
		"no outage":          {command: skipUploaded, localRetention: "3600000"},
		"no local retention": {command: skipUploaded, localRetention: "-2", storeAway: true},
		"no replica skips":   {localRetention: "3600000", storeAway: true},
	} {
		t.Run(name, func(t *testing.T) {
			observe := func(p *partition) *observation {
				orders := tieredTopic(topicID{1}, p)
				orders.settings[0]["local.retention.ms"] = c.localRetention
				return &observation{topics: map[string]*topic{"orders": orders}}
			}
			w := &world{ledger: ledger{}, storeAway: c.storeAway, history: []command{{line: c.command}}}
			before := observe(&partition{records: map[entry]bool{{millis: time.Now().UnixMilli()}: true}})
			w.ledger.record(before)
			after := &partition{unreadTo: 1}
			if c.lost {
				after = &partition{}
			}
			if err := w.checkRecords(observe(after), before); (err == nil) != c.ok {
				t.Errorf("got %v", err)
			}
		})
	}
}
