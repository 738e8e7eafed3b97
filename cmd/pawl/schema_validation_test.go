package main

import "testing"

// This follows the example of docs/applications/schema-registry.md.
func TestTopicRejectsRecordsWithoutTheirSchema(t *testing.T) {
	s := newRegistryShell(t)
	s.register("orders-value", "avro", `{"type":"record","name":"Order","fields":[{"name":"id","type":"int"}]}`)
	s.expect(0, "", "topic create orders --config confluent.value.schema.validation=true")
	s.expect(0, `{"id":7}`+"\n", "produce orders --encode")
	s.expect(1, "plain text\n", "produce orders", "INVALID_RECORD", "--encode")
	s.expect(0, "", "consume orders --decode --until-end", `{"id":7}`)

	// The same input as Windows programs save it.
	s.expect(0, "\ufeff{\r\n\"id\":8}\r\n", "produce orders --encode --whole")
	s.expect(0, "\xff\xfe{\x00\"\x00i\x00d\x00\"\x00:\x009\x00}\x00", "produce orders --encode --whole")
	s.expect(0, "", "consume orders --decode --until-end", `{"id":8}`, `{"id":9}`)
	s.expect(0, "\ufeffyes\r\n", "schema delete orders-value --version 1 --permanent")

	s.expect(0, "", "topic create latest --config cleanup.policy=compact")
	s.expect(1, "v\n", "produce latest", "INVALID_RECORD", "--key")
	s.expect(0, "v\n", "produce latest --key k")
}
