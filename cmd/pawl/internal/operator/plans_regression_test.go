package operator

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
)

// confirmAfter starts a command, calls meanwhile while its prompt waits, and then answers yes.
func (w *world) confirmAfter(s *site, line string, meanwhile func()) *job {
	in, answer := io.Pipe()
	defer answer.Close()
	j := w.spawn(s, command{line: line, stdin: in})
	if j.wait(time.Second) {
		w.fail(done, "pawl %s does not ask:\n%s", line, j.output())
	}
	meanwhile()
	io.WriteString(answer, "yes\n")
	j.wait(time.Minute)
	return j
}

// securedSite starts another cluster, with an authorizer.
func (w *world) securedSite(t *testing.T, voters int) *site {
	s := newSite(w.site.host, t.TempDir(), 330, voters, 0, w.site.log)
	w.others = append(w.others, s)
	s.settings = slices.Concat(w.site.settings, securedSettings)
	s.bootstrap()
	return s
}

func TestATieredTopicUnderALoweredDefaultIsRestored(t *testing.T) {
	regression(t, func(w *world) {
		w.must("topic create orders --replication 1 --config remote.storage.enable=true --config local.retention.ms=3600000",
			"cluster move orders 0 --to 1", "cluster config --node 1 --set log.retention.ms=600000", "backup create --to "+w.backupURL(), "topic delete orders",
			"cluster config --node 1 --delete log.retention.ms", "backup restore --yes --from "+w.backupURL())
	})
}

func TestNowForOneNodeEndsOnlyItsOwnHold(t *testing.T) {
	regression(t, func(w *world) {
		isHeld := func(lines ...string) bool {
			w.must(lines...)
			w.pass(3 * time.Second)
			return strings.Contains(w.query(w.site, "cluster health").output(), "retention-held")
		}
		w.must("cluster config --set "+trashSetting+"=3600000", "topic create orders --replication 3")
		w.must("cluster config --node 2 --set log.retention.ms=-1")
		if !isHeld("cluster config --node 2 --set log.retention.ms=600000") || isHeld("cluster config --node 2 --now") {
			w.fail(done, "the node's hold does not begin and end")
		}
		if !isHeld("cluster config --set log.retention.ms=600000", "cluster config --node 2 --now") {
			w.fail(announced, "one node ends the cluster-wide hold")
		}
		if said := w.query(w.site, "cluster config --node 2 --now").output(); !strings.Contains(said, "pawl cluster config --now") || isHeld("cluster config --now") {
			w.fail(done, "the hold that remains is not reported, or the advice does not end it: %s", said)
		}
	})
}

func TestRecoverQuorumChecksAgainAfterItsPrompt(t *testing.T) {
	regression(t, func(w *world) {
		w.must("topic create orders --replication 3")
		nodes := w.site.running()
		w.stopNodes(false, nodes...)
		if j := w.confirmAfter(w.site, "recover quorum --data-dir "+w.site.dataDirs(1)[0], func() { w.startNodes(nodes[1:]...); w.settle() }); j.status == 0 {
			w.fail(announced, "a working quorum is replaced:\n%s", j.output())
		}
	})
}

func TestKeepSparesTheBackupsOfAnotherCluster(t *testing.T) {
	regression(t, func(w *world) {
		s, dir := w.securedSite(t, 4), t.TempDir() // the list of voters determines the cluster id
		defer s.killAll()
		other := backupID(w.query(s, "backup create --to file://%s", dir).output())
		create := "backup create --to " + w.backupURL()
		w.must("topic create orders --replication 3", create, create)
		must(os.CopyFS(strings.TrimPrefix(w.backupURL(), "file://"), os.DirFS(dir)))
		w.must(create+" --keep 1 --yes", "backup verify --from "+w.backupURL()+" --id "+other)
	})
}

func TestApplyNamesAccessToGroups(t *testing.T) {
	regression(t, func(w *world) {
		s := w.securedSite(t, 3)
		defer s.killAll()
		w.query(s, "acl create --principal alice --group billing --operation read")
		time.Sleep(100 * time.Millisecond)
		file := filepath.Join(w.dir, "acls.yaml")
		must(os.WriteFile(file, []byte("acls: []\nend: true\n"), 0o644))
		if out := w.query(s, "cluster apply --prune --dry-run --file %s", file).output(); !regexp.MustCompile("alice loses .* on group billing").MatchString(out) {
			w.fail(announced, "the plan omits the group:\n%s", out)
		}
	})
}

func TestTheFirstGroupWorksAfterAVoterHasLeft(t *testing.T) {
	regression(t, func(w *world) {
		s := newSite(w.site.host, t.TempDir(), 330, 3, 0, w.site.log)
		w.others = append(w.others, s)
		s.bootstrap()
		defer s.killAll()
		run := func(lines ...string) {
			for _, line := range lines {
				if j := w.query(s, "%s", line); j.status != 0 {
					w.fail(done, "pawl %s fails: %s", line, j.output())
				}
				time.Sleep(10 * time.Second)
			}
		}
		run("cluster drain 3", "cluster voters remove 3")
		s.stop(s.nodes[2], true)
		time.Sleep(30 * time.Second)
		run("cluster unregister 3", "topic create orders --replication 2", "group seek billing --topic orders --to 0")
	})
}

// says runs a command that must end with a status, and print a text.
func (w *world) says(s *site, status int, text, line string) {
	if j := w.query(s, "%s", line); j.status != status || !strings.Contains(j.output(), text) {
		w.fail(announced, "pawl %s does not say %q with status %d:\n%s", line, text, status, j.output())
	}
	time.Sleep(100 * time.Millisecond) // for every node to apply the metadata
}

func TestUnevenReplicationComesBackAsTheHighest(t *testing.T) {
	regression(t, func(w *world) {
		w.must("topic create orders --partitions 2 --replication 3 --config min.insync.replicas=1", "cluster move orders 0 --to 1", "backup create --to "+w.backupURL())
		w.says(w.site, 0, "replication: 3", "cluster export")
		w.says(w.site, 0, "run pawl topic replicas orders 3", "cluster export")
		w.says(w.site, 0, `"replication":3`, "backup restore --dry-run --json --prefix r. --from "+w.backupURL())
		w.says(w.site, 0, "run pawl topic replicas orders 3", "topic add-partitions orders 1")
		w.must("topic replicas orders 3")
	})
}

func TestMistypedArgumentsAreReported(t *testing.T) {
	regression(t, func(w *world) {
		w.must("topic create orders --replication 3", "backup create --to "+w.backupURL())
		w.says(w.site, 0, "did you mean retention.ms", "topic config orders --unset retention.m")
		w.says(w.site, 0, "did you mean retention.ms", "topic config orders --unset retention.ms=1")
		w.says(w.site, 2, "--topic is empty", "backup restore --topic= --from "+w.backupURL())
		file := filepath.Join(w.dir, "reserve.yaml")
		must(os.WriteFile(file, []byte("settings:\n  pawl.disk.reserve.bytes: 2000000\n"), 0o644))
		w.says(w.site, 0, "the reserve may rise", "cluster apply --yes --file "+file)
		w.says(w.site, 0, "the reserve may rise", "cluster config --node 2 --set pawl.disk.reserve.bytes=3000000")
		w.says(w.site, 0, "the reserve may rise", "cluster config --delete pawl.disk.reserve.bytes")
		w.says(w.site, 0, "orders becomes unwritable", "cluster config --set message.max.bytes=10")
		w.says(w.site, 0, "", "cluster config --delete message.max.bytes")
	})
}

func TestHiddenAndInheritedAccessIsReported(t *testing.T) {
	regression(t, func(w *world) {
		first := w.site
		defer func() { w.site, w.producers.site = first, first }()
		s := w.securedSite(t, 3)
		defer s.killAll()
		w.site, w.producers.site = s, s
		w.says(s, 0, "", "topic create orders --replication 3")
		w.says(s, 0, "", "topic create audit --replication 3")
		w.says(s, 0, "", "group seek billing --topic audit --to 0")
		w.says(s, 0, "", "group seek billing --topic orders --to 0")
		login := w.loginWith("--operation all --cluster --topic * --group * --transactional-id *")
		w.says(s, 0, "loses", "acl create --principal restricted --deny --operation all --group bill")
		w.says(s, 0, "on group *", "acl create --principal alice --operation read --group *")
		w.says(s, 0, "", "acl create --principal restricted --deny --operation all --topic audit --transactional-id tx-1")
		w.says(s, 0, "topics that you may not describe", "group delete billing --dry-run"+login)
		for route := s.client().Routes(kclient.TopicPartition{Topic: "orders"}); w.producers.transact("tx-1", route, leaveOpen) != nil; {
			time.Sleep(time.Second)
		}
		w.producers.drain()
		w.says(s, 1, "on every transactional id", "txn abort --topic orders --partition 0 --start-offset 0"+login)
		w.says(s, 1, "needs Describe on every topic", "recover store --dry-run"+login)
		w.says(s, 1, "only the topics that you may describe", "txn find-hanging"+login)
		if j := w.spawn(s, command{line: "user create alice", input: "alice\n"}); !j.wait(time.Minute) || !strings.Contains(j.output(), "1 existing ACL") {
			w.fail(announced, "a new user gets the access of an earlier one unannounced: %s", j.output())
		}
		w.says(s, 0, "every open transaction then hangs", "topic delete __transaction_state")
		must(s.stop(s.nodes[2], true))
		time.Sleep(patience)
		w.says(s, 0, "replica of topics that you may not describe", "cluster unregister 3"+login)
	})
}

func TestAHiddenTopicThatIsCreatedDuringABackupFailsIt(t *testing.T) {
	regression(t, func(w *world) {
		first := w.site
		defer func() { w.site = first }()
		s, dir := w.securedSite(t, 3), t.TempDir()
		defer s.killAll()
		w.site = s
		login := w.loginWith("--operation all --cluster --topic * --group * --transactional-id *")
		w.says(s, 0, "", "topic create orders")
		w.says(s, 0, "", "acl create --principal restricted --deny --operation all --topic audit")
		j := w.spawn(s, command{line: "backup create --to file://" + dir + login})
		// The backup saves its progress after its first check, and many requests before its cut.
		for saved := []string(nil); saved == nil && !j.wait(time.Millisecond); {
			saved, _ = filepath.Glob(filepath.Join(dir, "progress", "*"))
		}
		_, err := kclient.Send[*kmsg.CreateTopicsResponse](s.client(), kclient.AnyNode,
			&kmsg.CreateTopicsRequest{TimeoutMillis: 1000, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "audit", NumPartitions: 1, ReplicationFactor: 1}}})
		must(err)
		if !j.wait(time.Minute) || j.status != 1 || !strings.Contains(j.output(), "topic audit: TOPIC_AUTHORIZATION_FAILED") {
			w.fail(announced, "the backup overlooks the hidden topic:\n%s", j.output())
		}
	})
}

func TestANodeThatAllowsEveryoneIsReported(t *testing.T) {
	regression(t, func(w *world) {
		n := w.site.spares()[0]
		n.settings = []string{"allow.everyone.if.no.acl.found=TRUE"}
		w.startNodes(n)
		w.says(w.site, 0, "allow.everyone.if.no.acl.found differs", "cluster health")
	})
}

func TestABackupWithoutTheAuthorizerKeepsTheACLs(t *testing.T) {
	regression(t, func(w *world) {
		s, url := w.securedSite(t, 1), "file://"+t.TempDir()
		defer s.killAll()
		w.says(s, 0, "", "topic create orders --replication 1")
		w.says(s, 0, "", "acl create --principal alice --operation read --topic orders")
		w.says(s, 0, "", "backup create --to "+url)
		must(s.stop(s.nodes[0], true))
		s.settings = w.site.settings
		must(s.start(s.nodes[0]))
		time.Sleep(5 * time.Second)
		w.says(s, 0, "keeps those of backup", "backup create --keep 1 --yes --to "+url)
		w.says(s, 0, "keeps those of backup", "backup create --keep 1 --yes --to "+url)
		s.killAll()
		target := w.securedSite(t, 1)
		defer target.killAll()
		w.says(target, 0, "", "backup restore --yes --from "+url)
		w.says(target, 0, "User:alice", "acl list --topic orders")
	})
}

func TestApplyNamesATopicThatNoFileCovers(t *testing.T) {
	regression(t, func(w *world) {
		w.must("topic create __audit --replication 3")
		file := filepath.Join(w.dir, "short.yaml")
		must(os.WriteFile(file, []byte("settings:\n  log.retention.ms: 86400000\nend: true\n"), 0o644))
		w.says(w.site, 0, "records of __audit become unreadable", "cluster apply --dry-run --file "+file)
	})
}

func TestUndeleteAdvisesNoFinalDeletion(t *testing.T) {
	regression(t, func(w *world) {
		w.must("cluster config --set "+trashSetting+"=3600000", "topic create orders --replication 3", "topic delete orders", "topic create orders --replication 3",
			"cluster config --delete "+trashSetting)
		if j := w.run(command{line: "topic undelete orders"}); j.status == 0 || strings.Contains(j.output(), "topic delete") {
			w.fail(announced, "the advice erases the new topic")
		}
		trashName := regexp.MustCompile(`orders@[\w-]+`).FindString(w.query(w.site, "topic list --deleted").output())
		w.says(w.site, 1, "is in use", "topic undelete --replace "+trashName)
		w.must("topic undelete orders --as events")
	})
}

func TestApplyNamesWhatItsDefaultsDeleteInTheTrash(t *testing.T) {
	regression(t, func(w *world) {
		w.must("cluster config --set "+trashSetting+"=3600000", "topic create orders --replication 3", "topic create events --replication 3", "topic delete orders")
		file := filepath.Join(w.dir, "compact.yaml")
		must(os.WriteFile(file, []byte("settings:\n  log.cleanup.policy: compact\ntopics: {}\nend: true\n"), 0o644))
		out := w.run(pawl(nil, "cluster apply --prune --dry-run --file %s", file)).output()
		for _, name := range []string{"orders", "events"} {
			if !regexp.MustCompile(name + " in the trash.*DELETES RECORDS").MatchString(out) {
				w.fail(announced, "the plan omits %s", name)
			}
		}
	})
}

func TestSchemaDeleteSparesAVersionThatItsPlanLacks(t *testing.T) {
	regression(t, func(w *world) {
		register := func(doc string) {
			w.run(command{line: "schema register customer --format avro --file -", input: `{"type":"record","name":"C","doc":"` + doc + `","fields":[]}`})
		}
		register("first")
		if j := w.confirmAfter(w.site, "schema delete customer --permanent", func() { register("second") }); j.status == 0 {
			w.fail(announced, "the subject is deleted:\n%s", j.output())
		}
		w.must("schema get customer --version 2", "schema delete customer --permanent --yes")
	})
}

func TestKeepDeletesOnlyWhatItsPlanHasNamed(t *testing.T) {
	regression(t, func(w *world) {
		create := "backup create --to " + w.backupURL()
		w.must("topic create orders --replication 3", create)
		var later string
		j := w.confirmAfter(w.site, create+" --keep 1", func() { later = backupID(w.run(command{line: create}).output()) })
		if strings.Count(j.output(), "deleted backup") != 1 {
			w.fail(announced, "want one deleted backup:\n%s", j.output())
		}
		w.must("backup verify --from " + w.backupURL() + " --id " + later)
	})
}

func TestRestoredUserGetsNoLeftoverACL(t *testing.T) {
	regression(t, func(w *world) {
		url := "file://" + t.TempDir()
		s := w.securedSite(t, 3)
		defer s.killAll()
		run := func(line string) string {
			j := w.spawn(s, command{line: line, input: "secret\n"})
			if !j.wait(time.Minute) || j.status != 0 {
				w.fail(done, "pawl %s fails: %s", line, j.output())
			}
			time.Sleep(100 * time.Millisecond)
			return j.output()
		}
		for _, line := range []string{"topic create orders", "user create alice", "acl create --principal alice --topic orders --operation read",
			"backup create --to " + url, "topic delete orders", "user delete alice"} {
			run(line)
		}
		restore := "backup restore --dry-run --from " + url
		const omitted = `not restored: user "alice"`
		if out := run(restore); strings.Contains(out, omitted) {
			w.fail(done, "the user is left out without a reason:\n%s", out)
		}
		run("acl create --principal alice --transactional-id pay --operation write")
		if out := run(restore); !strings.Contains(out, omitted) {
			w.fail(announced, "the user can use the transactional id:\n%s", out)
		}
		if out := run(restore + " --all-access"); !strings.Contains(out, " pay") {
			w.fail(announced, "the plan omits the transactional id:\n%s", out)
		}
		revoke := func() { run("acl delete --principal alice --topic orders") }
		if j := w.confirmAfter(s, "backup restore --all-access --from "+url, revoke); j.status == 0 {
			w.fail(announced, "the ACL that was revoked at the prompt is back:\n%s", j.output())
		}
		run("backup restore --all-access --yes --from " + url)
	})
}
