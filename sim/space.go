package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// What is deleted takes up no space.

// mostJournals is the last one and those that are kept to be written again.
const mostJournals = 3

// leftover is what the store says when it removes a file at its start that nothing needs.
const leftover = "storage: leftover file removed"

// freed waits until no node has files that nothing needs, if that is to be soon: nobody appends
// any more, and yet they must go.
func (w *World) freed() {
	if w.over() || w.cfg.FreeMillis > 1000 {
		return
	}
	left := ""
	if !w.runUntil(settle+time.Duration(w.cfg.FreeMillis)*time.Millisecond, w.seldom(func() bool {
		for _, m := range w.machines {
			if left = w.litter(m); left != "" {
				return false
			}
		}
		return true
	})) && !w.over() {
		w.check.Violate("what is deleted takes up no space", "%s", left)
	}
}

// tidied looks whether a node that stopped in good order has kept files that nothing needs.
func (w *World) tidied(m *machine) {
	journals := 0
	for _, f := range m.disk.Files() {
		if strings.HasPrefix(f.Name, "journal/") {
			journals++
		}
	}
	left := w.litter(m)
	if journals > mostJournals {
		left = fmt.Sprintf("%s has %d journals", m.who, journals)
	}
	if left != "" {
		w.check.Violate("a clean stop leaves no files that nothing needs", "%s", left)
	}
	files := m.files()
	defer files.Close()
	if found, err := storage.Check(files); !w.check.Rotten && (err != nil || len(found) > 0) {
		w.check.Violate("who checks a data directory finds nothing wrong", "%s: %v %v", m.who, found, err)
	}
}

// litter names a file that a node has and nothing needs, as far as one can tell by names: of a
// log that is not there, or wholly below where its log begins. It is empty if there is none.
func (w *World) litter(m *machine) string {
	if n := m.disk.UnlinkedBytes(); n > 0 {
		return fmt.Sprintf("%s keeps %d bytes of deleted files open", m.who, n)
	}
	logs := map[string]storage.LogID{}
	segments := map[string][]string{} // of the logs that may be compacted
	for p := range w.check.Newest().PartitionsOf(m.nodeID()) {
		id := storage.LogID{Topic: p.Topic, Partition: p.Index}
		logs[id.String()] = id
		if t, _ := w.check.Newest().TopicByID(p.Topic); modelled(t.Name) && m.node != nil && m.ready() {
			segments[id.String()] = w.check.Host.View(m.id, id).Files()
		}
	}
	before, named := "", ""
	for _, f := range m.disk.Files() { // by name, and so by offset
		name, ok := strings.CutPrefix(f.Name, "logs/")
		if !ok {
			continue
		}
		log, rest, _ := strings.Cut(name, ".")
		id, needed := logs[log]
		if !needed && len(w.machines) > 1 && w.hopeless() { // not everybody knows what is deleted
			continue
		}
		if !needed {
			return fmt.Sprintf("%s has %s, of a log that it is to have no more", m.who, f.Name)
		}
		var base record.Offset
		if _, err := fmt.Sscanf(rest, "%d", &base); err != nil || !strings.HasSuffix(name, ".log") {
			continue
		}
		start, end, known := w.check.Extent(m.id, id)
		if !known { // a damaged log keeps its files
			continue
		}
		if live, ok := segments[log]; ok && f.Size > 0 && !slices.Contains(live, f.Name) {
			return fmt.Sprintf("%s has %s, which compaction has replaced or abandoned", m.who, f.Name)
		}
		if start == end {
			named = f.Name
		}
		if start == end || log == before && base <= start {
			return fmt.Sprintf("%s has %s, and its log is [%d, %d)", m.who, named, start, end)
		}
		before, named = log, f.Name
	}
	return ""
}
