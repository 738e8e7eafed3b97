package cli

import (
	"strings"
	"testing"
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

func TestCommandsDoNotLockTheCallerOut(t *testing.T) {
	admin, users := startWithACLs(t)
	const asOps = " -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=SCRAM-SHA-256 -X sasl.password=secret -X sasl.username=ops"
	const own, everyone = " --principal ops --operation alter --cluster", " --principal * --operation all --cluster"
	rejects := func(line string) {
		t.Helper()
		users.refused(ExitFailure, lockoutAdvice, strings.Fields(line+asOps)...)
	}
	admin.ok("secret", "user", "create", "ops")
	admin.line("acl create" + own)
	rejects("user delete ops")
	rejects("user delete ops --mechanism SCRAM-SHA-256")
	rejects("acl delete --all")
	rejects("acl create --deny" + everyone)
	users.line("user delete ops --mechanism SCRAM-SHA-512" + asOps)

	users.line("acl create" + everyone + asOps)
	users.line("acl delete" + own + asOps)
	rejects("acl delete" + everyone)
	admin.line("acl delete" + everyone)

	admin.line("acl create" + own)
	users.line("acl delete --all --force" + asOps)
	admin.line("acl create" + own)
	users.line("user delete ops --force" + asOps)
}
