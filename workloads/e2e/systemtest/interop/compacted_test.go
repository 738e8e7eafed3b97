//go:build interop

package interop

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

const normalFetchBytes = "1048576"

// TestCompactedTopic has each client read compacted logs, from removed offsets
// too, with a normal fetch size and with one smaller than any batch.
func TestCompactedTopic(t *testing.T) {
	addr := serve(t, "--set", "log.cleaner.backoff.ms=100", "--set", "log.retention.check.interval.ms=100", "--set", "group.initial.rebalance.delay.ms=0")
	all := []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}
	logs := []compactedLog{writeCompactedLog(t, addr, "tombstones", false, all...), writeCompactedLog(t, addr, "purged", true, all...)}

	t.Run("kcat", func(t *testing.T) {
		needKcat(t)
		const script = `exec kcat -C -e -Z -p 0 -f '%o %T %k %s\n' -X check.crcs=true -b "$1" -t "$2" -o "$3" -X max.partition.fetch.bytes="$5"`
		readCompacted(t, addr, command{args: []string{"sh", "-c", script, "sh"}}, logs...)
	})
	t.Run("java", func(t *testing.T) {
		readCompacted(t, addr, command{args: java(buildJavaClients(t), "Read")}, logs...)
	})
	t.Run("sarama", func(t *testing.T) {
		readCompacted(t, addr, command{args: []string{build(t, "clients"), "read", "sarama"}}, logs...)
	})
	t.Run("kafka-go", func(t *testing.T) {
		reader := command{args: []string{build(t, "clients"), "read", "kafka-go"}}
		readCompacted(t, addr, reader, writeCompactedLog(t, addr, "uncompressed", false, all[0], all[0]))
		// kafka-go does not advance past a compressed batch that has lost its last records
		// if that batch ends the response. Kafka's cleaner leaves such batches too.
		readWithFetchSizes(t, addr, reader, logs, normalFetchBytes)
	})
	for _, version := range kafkaPythonVersions {
		t.Run("kafka-python-"+version, func(t *testing.T) {
			readCompacted(t, addr, command{env: installKafkaPython(t, version), args: []string{"python3", "testdata/read.py"}}, logs...)
		})
	}
	t.Run("kafkajs", func(t *testing.T) {
		gzip := writeCompactedLog(t, addr, "gzip", false, all[:2]...) // its only built-in codec
		readCompacted(t, addr, command{env: installNodeModule(t, kafkaJS), args: []string{"node", "testdata/read.mjs"}}, gzip)
	})
}

// readCompacted runs a reader, as the package doc defines it, on each log.
func readCompacted(t *testing.T, addr string, reader command, logs ...compactedLog) {
	readWithFetchSizes(t, addr, reader, logs, normalFetchBytes, "1")
}

func readWithFetchSizes(t *testing.T, addr string, reader command, logs []compactedLog, sizes ...string) {
	for _, log := range logs {
		for name, from := range log.starts {
			for _, fetchBytes := range sizes {
				t.Run(fmt.Sprintf("%s/%s/%s", log.topic, name, fetchBytes), func(t *testing.T) {
					c := reader
					c.args = append(slices.Clone(c.args), addr, log.topic, fmt.Sprint(from), fmt.Sprint(log.lastOffset()), fetchBytes)
					if got, want := c.output(t), listing(log.survivors, from); got != want {
						t.Errorf("from offset %d it read\n%swant\n%s", from, tail(got), want)
					}
				})
			}
		}
	}
}
