package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
)

func TestUndeleteSaysWhoseAccessChanges(t *testing.T) {
	admin, _ := startWithACLs(t, "pawl.trash.retention.ms=3600000")
	admin.line("topic create secret")
	admin.line("acl create --principal bob --operation read --topic *")
	admin.line("acl create --principal bob --deny --operation all --topic secret")
	admin.line("acl create --principal alice --operation write --topic secret")
	admin.run("", "topic", "delete", "secret")
	want := "note: User:alice loses WRITE, DESCRIBE on topic old\nnote: User:bob gains READ, DESCRIBE on topic old\n"
	if code, _, got := admin.run("", "topic", "undelete", "secret", "--as", "old"); code != ExitOK || got != want {
		t.Errorf("exit %d: %s", code, got)
	}
}

func TestACLCommandsSayWhoseAccessChanges(t *testing.T) {
	admin, _ := startWithACLs(t, "pawl.trash.retention.ms=3600000", "allow.everyone.if.no.acl.found=true")
	for _, line := range []string{"topic create other", "topic create secret", "topic create secret-old", "topic delete secret-old"} {
		admin.run("", strings.Fields(line)...)
	}
	for _, step := range [][2]string{{"create", "loses"}, {"delete", "gains"}} {
		code, out, notes := admin.run("", strings.Fields("acl "+step[0]+" --principal alice --operation all --topic sec --pattern prefixed")...)
		want := regexp.MustCompile("^note: every other principal " + step[1] + " READ, .* on topic secret, topic secret-old\n$")
		if code != ExitOK || !want.MatchString(notes) || strings.Count(out, "\n") != 2 {
			t.Errorf("acl %s: exit %d:\n%s%s", step[0], code, notes, out)
		}
	}
}

func TestUndeleteNamesTheSubjectOfTheNewName(t *testing.T) {
	p, _ := realCluster(t, pawltest.Set("pawl.trash.retention.ms", "3600000"))
	p.line("topic create a --config confluent.value.schema.validation=true")
	p.run("", "topic", "delete", "a")
	code, _, notes := p.run("", "topic", "undelete", "a", "--as", "c")
	if code != ExitOK || !strings.Contains(notes, "c becomes unwritable") || !strings.Contains(notes, "subject c-value") || strings.Contains(notes, "c-key") {
		t.Errorf("exit %d: %s", code, notes)
	}
}

func TestCommandsWarnOfLockingTheCallerOut(t *testing.T) {
	admin, users := startWithACLs(t)
	const asOps = " -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=SCRAM-SHA-256 -X sasl.password=secret -X sasl.username=ops"
	const own, everyone = " --principal ops --operation alter --cluster", " --principal * --operation all --cluster"
	warns := func(line string) {
		t.Helper()
		users.warns(line+asOps, lockoutWarning)
	}
	admin.ok("secret", "user", "create", "ops")
	admin.line("acl create" + own)
	users.line("user delete ops --mechanism SCRAM-SHA-512" + asOps)
	warns("user delete ops")
	admin.line("acl delete" + own)
	admin.ok("secret", "user", "create", "ops")
	admin.line("acl create" + own)
	warns("acl create --deny" + everyone)
	admin.line("acl delete --deny" + everyone)

	users.line("acl create" + everyone + asOps)
	users.line("acl delete" + own + asOps)
	warns("acl delete" + everyone)

	admin.line("acl create" + own)
	users.line("acl delete --all --force" + asOps)
	admin.line("acl create" + own)
	users.line("user delete ops --force" + asOps)
}
