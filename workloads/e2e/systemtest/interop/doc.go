// Package interop tests third-party Kafka clients against a real pawl process. Run
// it with `make interop`.
//
// The tests use franz-go as the reference: it verifies the records that a client under
// test has written, and produces the records that the client is to read. Clients are
// installed from their package registries into temporary directories. If a client is
// unavailable, its test fails.
//
// # Client programs
//
// Each client that pawl does not depend on runs as a separate program:
//   - clients: sarama and kafka-go, a module of its own
//   - librdkafka: confluent-kafka-go, a module of its own that needs cgo
//   - serializers: likewise, for its schema serializers
//   - testdata/*.py, testdata/*.mjs: Python and Node.js
//   - testdata/java: Apache Kafka's own client, which needs a JDK and Maven
//   - testdata/kafka, workloads/examples: Kafka's command-line tools and the example stream
//     processors, which also need a JDK and Maven
//   - workloads/examples/pipeline: the tutorial's connectors, which also need Python and PostgreSQL's programs
//   - kcat, which the machine must have
//
// By default a program takes the broker's address and a topic name prefix, and runs its
// own checks. It prints a line per check and exits with 1 on the first failure:
//
//	ok WHAT               the check passed
//	wrote TOPIC N CODEC   partition 0 of TOPIC has N records
//
// # Other modes
//
// Some programs also have the modes member, read, driver or roundtrip. An argument
// selects the mode, or in Java the main class.
//
// In member mode, the program takes ADDRESS TOPIC GROUP. It consumes the topic from the
// start as a group member until stdin is closed, and prints each record after committing
// the record's offset:
//
//	got PARTITION OFFSET
//
// In read mode, the program takes ADDRESS TOPIC FROM LAST FETCH_BYTES. It prints the
// records of partition 0 from offset FROM through LAST, with NULL as a tombstone's value:
//
//	OFFSET TIMESTAMP KEY VALUE
//
// In driver mode, the test controls a producer step by step. The program takes ADDRESSES
// TOPIC, reads commands from stdin, and replies to each with one line, "ok [RESULT]" or
// "error MESSAGE":
//
//	init [ID]              create an idempotent producer, transactional if ID is given
//	begin, commit, abort   control the transaction
//	send VALUE             write to partitions 0 and 1, and wait for the acks
//	offset N               in the transaction, commit offset N of partition 0 for a group named TOPIC
//	read LAST              return the committed values of partition 0, through LAST
//
// In roundtrip mode, the program takes a name and client properties. It writes a record
// in a transaction, reads the record in a group and commits its offset, using the name
// as the topic, group and transactional id. It prints "ok" or "error MESSAGE".
//
// # Schema serializers
//
// serializers and testdata/serializers.py take MODE ADDRESSES REGISTRIES PREFIX NUMBER,
// and use the topics PREFIX-avro, PREFIX-protobuf and PREFIX-json with the schemas in
// testdata/schemas. The mode write registers those, and writes the orders NUMBER and
// NUMBER+1 to each topic: the first with the schema's id as a prefix, and the second with
// its GUID in a header. The mode read prints the first NUMBER records of each topic:
//
//	TOPIC JSON
//
// testdata/samples.py and testdata/samples.mjs take REGISTRY, and read one sample (see
// generated_schemas_test.go) per line as JSON. For a sample without a record they print
// its serialized value in base64. Otherwise they fail unless the record has that value.
package interop
