// Package interop tests third-party Kafka clients against a real pawl process. Run
// it with `make interop`.
//
// franz-go verifies what each client writes and produces what it reads. Clients
// are installed from their registries into temporary directories. A client that
// is unavailable fails the test.
//
// Clients that pawl does not depend on are separate programs:
//   - clients: sarama and kafka-go, a module of its own
//   - librdkafka: confluent-kafka-go, a module of its own that needs cgo
//   - testdata/*.py, testdata/*.mjs: Python and Node.js
//   - testdata/java: Apache Kafka's own consumer, which needs a JDK and Maven
//   - kcat, which the machine must have
//
// Each program takes the broker's address and a topic name prefix. It prints a line
// per check and exits with 1 on the first failure:
//
//	ok WHAT               the check passed
//	wrote TOPIC N CODEC   partition 0 of TOPIC has N records
//
// Given "member", a topic and a group, it consumes the topic from the start as a
// group member until stdin is closed, and prints each record after committing it:
//
//	got PARTITION OFFSET
//
// A reader is given ADDRESS TOPIC FROM LAST FETCH_BYTES. It prints the records of
// partition 0 from offset FROM through LAST, with NULL as a tombstone's value:
//
//	OFFSET TIMESTAMP KEY VALUE
package interop
