// Package format has the keys of __consumer_offsets and the building blocks of its values. The formats are Kafka's,
// so that its tools can read the topic.
//
// Each struct of a value ends with the number of its tagged fields, followed by the tag, size and bytes of each. A
// kbin.Reader remembers a failed read, which DecodeValue checks at the end.
package format
