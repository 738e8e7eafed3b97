package dev

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestEachNodeHasItsOwnJournalDirectory(t *testing.T) {
	for count, want := range map[int]string{1: "j", 2: filepath.Join("j", "2"), 3: filepath.Join("j", "3")} {
		nodes, _ := planNodes(count, "127.0.0.1:9092", "data")
		if args := serveArgs(nodes, count-1, []string{"pawl.journal.dir=j"}); !slices.Contains(args, "pawl.journal.dir="+want) {
			t.Errorf("the last of %d nodes has %q, want %s", count, args, want)
		}
	}
}

func TestPrintedCommandHasNoSecret(t *testing.T) {
	c := cluster{nodes: []node{{ID: 1}}, settings: []string{"num.partitions=7"}}
	for key := range strings.FieldsSeq(`delegation.token.secret.key pawl.bootstrap.scram.users pawl.alert.webhook.url listener.name.a.ssl.keystore.key
		listener.name.a.plain.sasl.jaas.config ssl.key.password sasl.oauthbearer.client.credentials.client.secret ssl.keystore.pasword`) {
		c.settings = append(c.settings, key+"=hunter2")
	}
	line := c.commandLine(0)
	if strings.Contains(line, "hunter2") {
		t.Errorf("a secret is in %s", line)
	}
	if !strings.Contains(line, "num.partitions=7") {
		t.Errorf("an ordinary setting is missing from %s", line)
	}
}
