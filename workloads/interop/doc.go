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
//   - testdata/java: Apache Kafka's own client, which needs a JDK and Maven
//   - testdata/kafka, ../examples: Kafka's tools and the stream processors, likewise
//   - kcat, which the machine must have
//
// Each program takes the broker's address and a topic name prefix. It prints a line
// per check and exits with 1 on the first failure:
//
//	ok WHAT               the check passed
//	wrote TOPIC N CODEC   partition 0 of TOPIC has N records
//
// Some programs have further modes, which the following paragraphs describe.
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
//
// A driver is given ADDRESSES TOPIC. It reads commands from stdin and replies to
// each with one line, "ok [RESULT]" or "error MESSAGE":
//
//	init [ID]              create an idempotent producer, transactional if ID is given
//	begin, commit, abort   control the transaction
//	send VALUE             write to partitions 0 and 1, and wait for the acks
//	offset N               add partition 0's offset to the transaction, for the group TOPIC
//	read LAST              return the committed values of partition 0, through LAST
//
// A round trip is given a name and client properties. It writes a record in a
// transaction, reads it in a group and commits, using the name as the topic, group and
// transactional id. It prints "ok" or "error MESSAGE".
package interop
