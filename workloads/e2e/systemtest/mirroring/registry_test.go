package mirroring

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A third cluster plays the separate registry, whose log the test writes.
func TestPromotionNeedsTheSchemasOfASeparateRegistry(t *testing.T) {
	t.Parallel()
	source, dest, registry := start(t, 1), start(t, 1), start(t, 1)
	source.run("topic create orders", "topic create _schemas --partitions 1")
	client := source.Client()
	defer client.Close()
	write := func(key, value string) {
		must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "_schemas", Key: []byte(key), Value: []byte(value)}).FirstErr())
	}
	registry.run("schema register a --file " + writeFile(t, t.TempDir(), "a.avsc", `"int"`) + registry.registry)
	write(`{"keytype":"NOOP","magic":0}`, "")
	write(`{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}`, `{"subject":"a","version":1,"id":1,"schema":"\"int\"","deleted":false}`)

	dest.expect(0, "link create old --from "+source.Nodes[0].Addr, "pawl schema import")
	dest.await(0, "link status old", "problem: schemas: .*id 1 of subject a version 1")
	dest.await(1, "link promote old --timeout 1s", "id 1 of subject a version 1", "pawl schema import", "pawl link update old --skip schemas")
	dest.run("schema import --yes"+strings.Replace(registry.registry, "--registry", "--from", 1)+dest.registry, "link promote old --topic orders")
	dest.await(0, "link status old", "!problem")

	write(`{"keytype":"SCHEMA","subject":"b","version":1,"magic":1}`, `{"subject":"b","version":1,"id":2,"schema":"\"long\"","deleted":false}`)
	dest.run("link update old --skip schemas", "link promote old")
}

func TestIDsOfASeparateRegistryAreNotIssuedAgain(t *testing.T) {
	t.Parallel()
	source, dest, registry, dir := start(t, 1), start(t, 1), start(t, 1), t.TempDir()
	source.run("topic create orders", "topic create _schemas --partitions 1")
	client := source.Client()
	defer client.Close()
	write := func(subject string, value []byte) {
		key := fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, subject)
		must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "_schemas", Key: key, Value: value}).FirstErr())
	}
	registry.run("schema register a --file " + writeFile(t, dir, "a.avsc", `"int"`) + registry.registry)
	write("a", []byte(`{"id":1,"schema":"\"int\""}`))

	// The import fills in an id that the link has reserved.
	dest.run("link create old --from " + source.Nodes[0].Addr)
	dest.await(1, "link promote old --timeout 1s", "id 1 of subject a")
	dest.run("schema import --yes" + strings.Replace(registry.registry, "--registry", "--from", 1) + dest.registry)

	write("deleted", []byte(`{"id":7,"schema":"\"long\""}`))
	write("deleted", nil)
	dest.run("link promote old")
	dest.expect(0, "schema register b --json --file "+writeFile(t, dir, "b.avsc", `"string"`)+dest.registry, `"id":8\b`)
}

func TestNewSubjectsAndLateSchemasOfASeparateRegistry(t *testing.T) {
	t.Parallel()
	source, dest, registry, dir := start(t, 1), start(t, 1), start(t, 1), t.TempDir()
	source.run("topic create orders", "topic create _schemas --partitions 1")
	client := source.Client()
	defer client.Close()
	register := func(subject, text string, id int) {
		registry.run("schema register " + subject + " --file " + writeFile(t, dir, "s.avsc", text) + registry.registry)
		key := fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, subject)
		must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "_schemas", Key: key, Value: fmt.Appendf(nil, `{"id":%d,"schema":%q}`, id, text)}).FirstErr())
	}
	copyAll := "schema import --yes" + strings.Replace(registry.registry, "--registry", "--from", 1) + dest.registry
	register("a", `"int"`, 1)
	dest.run(copyAll, "link create old --topic orders --from "+source.Nodes[0].Addr)
	register("b", `"int"`, 1)
	dest.await(0, "link status old", "problem: schemas: .*id 1 of subject b")
	dest.run(copyAll, "link promote old")

	register("c", `"long"`, 2)
	dest.expect(1, "link delete old", "since the promotion, such as id 2 of subject c.*pawl schema import")
	dest.await(0, "link status old", "problem: schemas: .*id 2 of subject c")
	dest.expect(0, "schema register d --json --file "+writeFile(t, dir, "d.avsc", `"string"`)+dest.registry, `"id":3\b`)
	dest.run(copyAll, "link delete old")
}
