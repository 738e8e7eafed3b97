package cli

import (
	"regexp"
	"testing"

	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
)

func TestCommandsLeadBackToTheDeletedTopic(t *testing.T) {
	p, _ := realCluster(t, pawltest.Set("pawl.trash.retention.ms", "3600000"))
	remove := func() {
		if code, _, errs := p.run("", "topic", "delete", "orders"); code != ExitOK {
			t.Fatal(errs)
		}
	}
	p.line("topic create orders")
	p.ok("a", "produce", "orders")
	remove()
	p.refused(ExitFailure, "pawl topic undelete orders", "topic", "describe", "orders")
	p.line("topic undelete orders")
	p.refused(ExitFailure, "pawl topic create other", "topic", "describe", "other")

	remove()
	p.line("topic create orders")
	remove()
	code, _, errs := p.run("", "topic", "undelete", "orders")
	names := regexp.MustCompile(`orders@[\w-]+`).FindAllString(errs, -1)
	if code != ExitOK || len(names) != 1 {
		t.Fatalf("exit %d: %s", code, errs)
	}
	p.ok("b", "produce", "orders")
	advice := "topic undelete " + names[0] + " --as orders --replace"
	p.refused(ExitFailure, advice, "topic", "undelete", names[0])
	p.refused(ExitUsage, advice, "topic", "undelete", "orders", "--replace")
	p.warns(advice, "orders@")
	p.expect("consume orders --from start --count 1", "^a$")
	p.line("topic undelete orders --as substitute")
	p.expect("consume substitute --from start --count 1", "^b$")
}
