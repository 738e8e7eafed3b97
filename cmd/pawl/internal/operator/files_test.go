package operator

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

// This file has the commands that write and use cluster files and backups, and the round trip.

var fileGenerators = []generator{
	{name: "cluster export", weight: 4, do: func(w *world) { w.export() }},
	{name: "cluster apply", needs: "cluster export", weight: 5, draw: func(w *world) command {
		files := []string{pick(w, w.files...)}
		if w.chance(4) {
			files = append(files, pick(w, w.files...))
		}
		if w.chance(8) {
			files[0] = w.truncate(files[0])
		}
		return pawl(func(_ *observation, output string) error {
			if w.linkSource != nil && w.linkSource.status.State == "active" { // it may have changed its mirrors since
				return nil
			}
			applied := files
			if strings.Contains(output, "the earlier one is ignored") {
				applied = files[1:]
			}
			for _, file := range applied {
				if j := w.query(w.site, "cluster diff --ignore-extras --file %s", file); strings.Contains(j.output(), "differs from") {
					return fmt.Errorf("the cluster differs from %s:\n%s", file, j.output())
				}
			}
			return nil
		}, "cluster apply --yes --file %s%s", strings.Join(files, " --file "), pick(w, "", " --prune", " --prune"))
	}},
}

var backupGenerators = []generator{
	{name: "backup create", weight: 5, draw: func(w *world) command {
		c := pawl(func(_ *observation, output string) error {
			j := w.query(w.site, "backup verify --from %s --id %s", w.backupURL(), backupID(output))
			return expect(j.status == cli.ExitOK, "verify fails: %s", j.output())
		}, "backup create --to %s --retry-for 5s%s%s", w.backupURL(), w.option(2, "--keep 1 --yes"), w.option(8, "--full"))
		before := w.ledger.clone()
		c.succeeded = func(output string) { w.backups[backupID(output)] = w.stillOwed(before) }
		return c
	}},
	{name: "backup restore", needs: "backup create", weight: 6, draw: func(w *world) command {
		id := pick(w, slices.Sorted(maps.Keys(w.backups))...)
		var names []string
		for _, a := range w.backups[id] {
			names = append(names, a.name)
		}
		slices.Sort(names)
		scope := pick(w, "", " --topic "+pick(w, names...), " --topic "+pick(w, names...)+" --prefix "+restoredPrefix)
		// expectRestored checks the result.
		return pawl(nil, "backup restore --from %s --id %s --yes --retry-for 5s%s%s", w.backupURL(), id, scope, w.option(2, "--rate 100"))
	}},
}

const restoredPrefix = "restored."

func (w *world) backupURL() string { return "file://" + filepath.Join(w.dir, "backups") }

// backupID finds the id in the output of pawl backup create.
func backupID(output string) string {
	before, _, _ := strings.Cut(output, " as of ")
	return before[strings.LastIndex(before, " ")+1:]
}

// stillOwed reduces an earlier ledger to the topics outside the trash, and to the records that nothing has released since.
func (w *world) stillOwed(earlier ledger) ledger {
	for id, a := range earlier {
		now := w.ledger[id]
		if a.last == nil || !a.expires.IsZero() || now == nil || w.seen.topicByID(id) == nil || a.restored {
			delete(earlier, id)
			continue
		}
		var said announcement
		for _, j := range w.jobs {
			now.announce(j, &said)
		}
		now.releaseByPolicy(now.last)
		a.release(func(e entry) bool { return !now.owed[e] || said.deleted })
		if a.last.setting("cleanup.policy") != "delete" { // newer records may have replaced these since
			a.releaseAll()
		}
	}
	return earlier
}

// restoredFrom returns the id of the backup from which a topic says that it was restored, or "".
func (w *world) restoredFrom(name string) string {
	id, _ := w.restoreOrigin(name)
	return id
}

// restoreOrigin also returns the topic's name in that backup.
func (w *world) restoreOrigin(name string) (id, original string) {
	var described struct{ Config map[string]string }
	w.queryJSON(&described, "topic describe "+name)
	id, original, _ = strings.Cut(described.Config[metadata.RestoreIDConfig], "/")
	return id, strings.TrimSuffix(original, backupwire.UnfinishedSuffix)
}

// expectRestored owes the records of a backup for each topic that a restore has created from it.
func (w *world) expectRestored(o *observation) {
	if !slices.ContainsFunc(w.jobs, func(j *job) bool { return j.is("backup restore") }) {
		return
	}
	for _, t := range o.userTopics() {
		if a := w.ledger[t.id]; a != nil && (a.last != nil || a.restored) {
			continue
		}
		id, original := w.restoreOrigin(t.name)
		for _, source := range w.backups[id] {
			if source.name == original {
				a := w.ledger.account(t.id, t.name)
				a.restored = true
				maps.Copy(a.owed, source.owed)
			}
		}
	}
}

// export writes a cluster file, and returns its path, or "" if the command fails.
func (w *world) export() (path string) {
	path = filepath.Join(w.dir, fmt.Sprintf("cluster%d.yaml", len(w.files)+1))
	w.print("pawl cluster export > %s", path)
	j := w.query(w.site, "cluster export")
	if j.status != cli.ExitOK {
		w.note("  %s", strings.TrimSpace(j.output()))
		return ""
	}
	must(os.WriteFile(path, []byte(j.stdout.String()), 0o644))
	w.files = append(w.files, path)
	return path
}

// truncate returns a copy of a file that ends early.
func (w *world) truncate(path string) string {
	text, err := os.ReadFile(path)
	must(err)
	size := w.rand.IntN(len(text))
	w.print("head -c %d %s > %[2]s.part", size, path)
	must(os.WriteFile(path+".part", text[:size], 0o644))
	return path + ".part"
}

// roundTrip exports and backs up the cluster, restores it into a new one, and compares the two. Health must be clean.
func (w *world) roundTrip() {
	w.interruptAll()
	if slices.ContainsFunc(w.history, disablesTiering) {
		time.Sleep(6 * time.Second) // the controller holds even an interrupted request while the logs are verified
	}
	w.check()
	// A backup says that it leaves out a topic whose restore is unfinished.
	require(w.health.Healthy && !w.health.mentions("restore") && !w.storeAway && len(w.jobs) == 0)
	dir, err := os.MkdirTemp(w.dir, "new")
	must(err)
	url := "file://" + filepath.Join(dir, "backups")
	must(os.Mkdir(filepath.Join(dir, "backups"), 0o755))
	file := w.export()
	if file == "" {
		w.fail(roundTrips, "a healthy cluster cannot be exported")
	}
	offsets, offsetsErr := w.site.groupOffsets()
	owed := w.ledger.clone()
	if j := w.run(pawl(nil, "backup create --to %s --retry-for 20s", url)); j.status != cli.ExitOK {
		if w.check(); w.health.Healthy && !slices.ContainsFunc(w.seen.userTopics(), func(t *topic) bool { return w.health.affects(t.name) }) {
			w.fail(roundTrips, "a healthy cluster cannot be backed up: %s", j.output())
		}
		return
	}
	w.check()
	owed = w.stillOwed(owed)

	s := newSite(w.site.host, dir, 330, 3, 0, w.site.log)
	w.others = append(w.others, s)
	s.settings = slices.DeleteFunc(slices.Clone(w.site.settings), func(setting string) bool { return strings.HasPrefix(setting, "pawl.disk.") })
	s.bootstrap()
	defer s.killAll()
	w.note("on a new cluster of three nodes:")
	var plan string
	for _, line := range []string{"backup restore --yes --from " + url, "cluster diff --ignore-extras --file " + file} {
		w.print("pawl %s", line)
		j := w.query(s, "%s", line)
		if j.status != cli.ExitOK && !differsAsPlanned(j.stdout.String(), plan) {
			w.fail(roundTrips, "pawl %s fails:\n%s", line, j.output())
		}
		plan = j.output()
	}
	time.Sleep(100 * time.Millisecond)
	o := w.observe(s, nil)
	for _, a := range owed {
		t := o.topics[a.name]
		if t == nil || len(t.partitions) < len(a.last.partitions) {
			w.fail(roundTrips, "topic %s or some of its partitions are missing", a.name)
		}
		a.releaseByPolicy(a.last)
		if count, e := a.find(func(e entry) bool {
			p := t.partitions[e.partition]
			return !p.records[e] && !a.last.partitions[e.partition].hidden(e.offset)
		}); count > 0 {
			w.fail(roundTrips, "%s lacks %d records, the first in partition %d at offset %d", a.name, count, e.partition, e.offset)
		}
		for _, user := range users {
			if o.access != nil && w.seen.access != nil && o.access[user][a.name] != w.seen.access[user][a.name] {
				w.fail(roundTrips, "%s has other operations on %s", user, a.name)
			}
		}
	}
	restored, err := s.groupOffsets()
	for _, tp := range slices.SortedFunc(maps.Keys(offsets), kclient.TopicPartition.Compare) {
		if t := o.topics[tp.Topic]; offsetsErr == nil && err == nil && t != nil && restored[tp] != min(offsets[tp], t.partitions[tp.Partition].end) {
			w.fail(roundTrips, "the group's offset in %v is %d instead of %d", tp, restored[tp], offsets[tp])
		}
	}
	if len(o.userTopics()) > 0 { // otherwise the cluster is still like a new one
		w.repeatRestore(s, url)
	}
}

var loweredLocalRetention = regexp.MustCompile(`(?m)^change +topic (\S+): (local\.retention\.\w+) (\d+) -> (-?\d+)$`)

// differsAsPlanned reports whether a diff has only local retentions that a restore has said it would lower to the total one.
func differsAsPlanned(diff, plan string) bool {
	changes := loweredLocalRetention.FindAllStringSubmatch(diff, -1)
	for _, m := range changes {
		if !strings.Contains(plan, fmt.Sprintf("%s of %s changes from %s to %s,", m[2], m[1], m[4], m[3])) {
			return false
		}
	}
	return len(changes) > 0 && strings.Count(strings.TrimSpace(diff), "\n") == len(changes) // the last line has the count
}

func TestOnlyAPlannedDifferenceSurvivesARoundTrip(t *testing.T) {
	const change, plan = "change  topic a: local.retention.ms 4 -> 9\n", "warning: local.retention.ms of a changes from 9 to 4, since"
	if !differsAsPlanned(change+"1 change\n", plan) || differsAsPlanned(change+"1 change\n", "") || differsAsPlanned(change+"add  topic b\n2 changes\n", plan) {
		t.Error("want only the planned change to be accepted")
	}
}

// repeatRestore removes from a restored cluster some of what the backup has. Repeating the restore must not bring that back.
func (w *world) repeatRestore(s *site, url string) {
	run := func(line string) *job {
		w.print("pawl %s", line)
		defer time.Sleep(100 * time.Millisecond) // for every node to apply the metadata
		return w.query(s, "%s", line)
	}
	for _, name := range []string{defaultRetention, trashSetting, "pawl.commit"} {
		run("cluster config --delete " + name)
	}
	before := run("cluster export").stdout.String()
	j := run("backup restore --yes --from " + url)
	if after := run("cluster export").stdout.String(); after != before {
		w.fail(announced, "a repeated restore has changed the cluster:\n%s\nfrom\n%s\nto\n%s", j.output(), before, after)
	}
}
