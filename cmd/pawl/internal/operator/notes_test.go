package operator

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/internal/testutil/longtest"
)

// onSecuredSite runs commands against a cluster that the ledger does not follow.
func onSecuredSite(t *testing.T, operate func(*world, *site)) {
	longtest.Skip(t)
	result := runWorld(t, sequence{}, nil, nil, func(w *world) {
		first := w.site
		defer func() { w.site, w.producers.site = first, first }()
		first.settings = slices.Clone(chosenReplication)
		s := w.securedSite(t, 3)
		w.site, w.producers.site = s, s
		operate(w, s)
	})
	if result.property != "" {
		t.Errorf("%s: %s", result.property, result.text)
	}
}

func (w *world) exportTo(name string) (path string) {
	path = filepath.Join(w.dir, name)
	must(os.WriteFile(path, []byte(w.query(w.site, "cluster export").stdout.String()), 0o600))
	return path
}

func (w *world) produceLines(topic string, count int) {
	w.spawn(w.site, command{line: "produce " + topic, input: strings.Repeat("x\n", count)}).wait(time.Minute)
}

var noteLine = regexp.MustCompile(`(?m)^(note:|warning:|effect |access |Access:).*`)

func TestRoutineCommandsOver200TopicsPrintFewNotes(t *testing.T) {
	onSecuredSite(t, func(w *world, s *site) {
		brief := func(s *site, want, line string) {
			j := w.query(s, "%s", line)
			notes := noteLine.FindAllString(j.output(), -1)
			text := strings.Join(notes, "\n")
			if j.status != 0 {
				t.Errorf("pawl %s fails: %s", line, j.errorText())
			}
			if len(notes) > 10 || !strings.Contains(text, want) {
				t.Errorf("pawl %s: %d lines of notes, want at most 10 with %q", line, len(notes), want)
			}
			t.Logf("pawl %s:\n%.2000s", line, text)
			time.Sleep(time.Second)
		}
		const counted = "and 195 more"
		w.says(s, 0, "", "cluster config --set pawl.trash.retention.ms=3600000")
		empty := w.exportTo("empty.yaml")
		for i := range 200 {
			w.succeed(s, "topic create t%d --replication 3", i)
		}
		time.Sleep(time.Second)
		full := w.exportTo("full.yaml")
		brief(s, counted, "cluster config --set log.retention.ms=86400000")
		brief(s, counted, "cluster config --set log.retention.ms=7200000 --set min.insync.replicas=1 --now")
		w.says(s, 0, "records of t99 ", "cluster config --set log.retention.ms=3600000 --json")
		brief(s, " more", "acl create --principal alice --operation read --topic *")
		brief(s, "", "backup create --to "+w.backupURL())
		brief(w.source().site, counted, "backup restore --dry-run --from "+w.backupURL())
		must(s.stop(s.nodes[2], true))
		time.Sleep(15 * time.Second)
		brief(s, " more", "cluster unregister 3")
		must(s.start(s.nodes[2]))
		time.Sleep(5 * time.Second)
		w.says(s, 0, "t99 becomes unreadable", "cluster apply --prune --dry-run --json --file "+empty)
		brief(s, counted, "cluster apply --prune --yes --file "+empty)
		brief(s, counted, "cluster apply --dry-run --file "+full)

		w.succeed(s, "topic create wide --replication 3 --partitions 200")
		brief(s, counted, "topic replicas wide 2 --dry-run")
	})
}

func TestANoteAppearsOnce(t *testing.T) {
	onSecuredSite(t, func(w *world, s *site) {
		w.says(s, 0, "", "cluster config --set pawl.trash.retention.ms=3600000")
		w.says(s, 0, "", "topic create orders")
		for _, line := range []string{"topic config orders --set retention.ms=5000", "topic delete orders"} {
			if out := w.query(s, "%s", line).output(); strings.Count(out, " 1h") != 1 {
				t.Errorf("pawl %s does not state the period once:\n%s", line, out)
			}
		}
	})
}

func TestDryRunsStateTheEffectsAndChangeNothing(t *testing.T) {
	onSecuredSite(t, func(w *world, s *site) {
		state := func() string {
			return w.query(s, "cluster export").output() + w.query(s, "topic describe orders").output()
		}
		for _, trash := range []string{"0", "3600000"} {
			w.says(s, 0, "", "cluster config --delete log.retention.ms --set pawl.trash.retention.ms="+trash)
			w.says(s, 0, "", "topic create orders")
			w.produceLines("orders", 5)
			for _, line := range []string{
				"cluster config --set log.retention.ms=9000000",
				"topic config orders --set retention.ms=8000000",
				"topic config orders --set retention.ms=7000000 --now",
				"topic trim orders --partition 0 --before 3",
				"topic delete orders",
			} {
				before := state()
				preview := w.query(s, "%s --dry-run", line).stderr.String()
				w.says(s, 0, `"dry_run":true,"effects":["`, line+" --dry-run --json")
				if after := state(); after != before {
					t.Errorf("pawl %s --dry-run has changed\n%s\nto\n%s", line, before, after)
				}
				if notes := w.query(s, "%s", line).stderr.String(); notes != preview {
					t.Errorf("pawl %s says\n%sbut its dry run\n%s", line, notes, preview)
				}
			}
		}
	})
}

func TestApplyingAHeldRetentionIsAnEffect(t *testing.T) {
	onSecuredSite(t, func(w *world, s *site) {
		w.says(s, 0, "", "cluster config --set pawl.trash.retention.ms=3600000")
		w.says(s, 0, "", "topic create orders")
		const lower = "topic config orders --set retention.ms=5000"
		w.says(s, 0, "repeat the command with --now", lower)
		w.says(s, 0, `"effects":[]`, "topic config orders --unset retention.ms --now --dry-run --json")
		w.says(s, 0, "orders is irreversible", lower+" --now --dry-run")
		w.says(s, 0, "orders is irreversible", lower+" --now")
		w.says(s, 0, `"effects":[]`, lower+" --now --json")
	})
}

func TestDryRunsFailLikeTheCommands(t *testing.T) {
	onSecuredSite(t, func(w *world, s *site) {
		w.says(s, 0, "", "topic create orders")
		w.says(s, 0, "", "topic create table --config cleanup.policy=compact")
		login := w.loginWith("--operation describe --topic *")
		for line, want := range map[string]string{
			"topic delete absent":                                "unknown",
			"topic delete orders" + login:                        "TOPIC_AUTHORIZATION_FAILED",
			"topic trim orders --partition 0 --before 0" + login: "TOPIC_AUTHORIZATION_FAILED",
			"topic trim orders --partition 0 --before 1":         "OFFSET_OUT_OF_RANGE",
			"topic trim table --partition 0 --before 0":          "POLICY_VIOLATION",
			"topic config orders --set retention.ms=x":           "INVALID_CONFIG",
			"cluster config --set log.retention.ms=x":            "INVALID_REQUEST",
		} {
			w.says(s, 1, want, line+" --dry-run")
			w.says(s, 1, want, line)
		}
	})
}

func TestEffectsNameOnlyTopicsThatTheCallerMayDescribe(t *testing.T) {
	onSecuredSite(t, func(w *world, s *site) {
		w.says(s, 0, "", "cluster config --set pawl.trash.retention.ms=3600000")
		for _, line := range []string{"create orders", "create secret", "create secret-old", "delete secret-old"} {
			w.says(s, 0, "", "topic "+line)
		}
		login := w.loginWith("--operation alter-configs --cluster")
		w.says(s, 0, "", "acl create --principal restricted --operation describe --topic *")
		w.says(s, 0, "", "acl create --principal restricted --deny --operation describe --topic secret --topic secret-old")
		out := w.query(s, "cluster config --set log.retention.ms=9000000 --now --json%s", login).output()
		for text, want := range map[string]bool{"secret": false, "orders": true, "you may not describe": true} {
			if strings.Contains(out, text) != want {
				t.Errorf("want %q to occur: %t\n%s", text, want, out)
			}
		}
	})
}

func TestAnErrorBeginsWithItsCause(t *testing.T) {
	onSecuredSite(t, func(w *world, s *site) {
		w.says(s, 0, "", "topic create orders --replication 3")
		w.says(s, 1, "replicas: topic orders: invalid replication factor: 1 for orders", "topic replicas orders 1")
		must(s.stop(s.nodes[2], true))
		time.Sleep(15 * time.Second)
		w.says(s, 1, "remove: too few voters", "cluster voters remove 1")
	})
}

func TestSeekShiftsByASignedNumber(t *testing.T) {
	onSecuredSite(t, func(w *world, s *site) {
		w.says(s, 0, "", "topic create orders")
		w.produceLines("orders", 50)
		const seek = "group seek billing --topic orders --json --to "
		w.says(s, 1, "no committed offset", seek+"+1")
		for _, step := range []struct {
			to   string
			want int
		}{{"41", 41}, {"+1", 42}, {"-2", 40}, {"+0", 40}, {"+9223372036854775807", 50}, {"-51", 0}} {
			w.says(s, 0, fmt.Sprintf(`"offset":%d,`, step.want), seek+step.to)
		}
	})
}

func TestPruneNamesTheGroupOfADeadLetterTopic(t *testing.T) {
	onSecuredSite(t, func(w *world, s *site) {
		w.says(s, 0, "", "group config workers --set errors.deadletterqueue.topic.name=dlq.jobs")
		file := w.exportTo("cluster.yaml")
		w.says(s, 0, "", "topic create dlq.jobs")
		w.says(s, 0, "of group workers", "cluster apply --prune --dry-run --file "+file)

		text, err := os.ReadFile(file)
		must(err)
		must(os.WriteFile(file, regexp.MustCompile(`(?m)^groups:\n( .*\n)*`).ReplaceAll(text, nil), 0o600))
		w.says(s, 0, "of group workers", "cluster apply --prune --dry-run --file "+file)
	})
}

func TestALinkOver200TopicsPrintsFewNotes(t *testing.T) {
	l := &line{bytesPerSecond: 1e9}
	overLine(t, l, 1, func(w *world, _ []kclient.Route) {
		for i := range 200 {
			w.succeed(l.to, "topic create t%d", i)
			w.spawn(l.to, command{line: fmt.Sprint("produce t", i), input: "x\n"}).wait(time.Minute)
		}
		w.linkFar("--topic t.*")
		out := w.query(w.site, "link promote old --timeout 1m").output()
		if !strings.Contains(out, "and 190 more") || len(noteLine.FindAllString(out, -1)) > 10 {
			t.Errorf("want at most 10 lines of notes, with a count:\n%.2000s", out)
		}
	})
}
