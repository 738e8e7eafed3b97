//go:build interop

package interop

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// TestCompression checks that the Java consumer can read every batch that pawl stores.
func TestCompression(t *testing.T) {
	classPath, addr, samples := buildJavaClients(t), serve(t), compressedSamples(t)
	run := func(t *testing.T, checks []javaRead) {
		var input strings.Builder
		for _, c := range checks {
			input.WriteString(c.source + "\n")
		}
		got := strings.Fields(command{args: java(classPath, "Decompress"), stdin: input.String(), most: 5 * patience}.output(t))
		if len(got) != len(checks) {
			t.Fatalf("%d results for %d batches", len(got), len(checks))
		}
		for i, c := range checks {
			if got[i] != c.want {
				t.Errorf("%s: Java reads %s, want %s", c.name, got[i], c.want)
			}
		}
	}
	t.Run("samples", func(t *testing.T) { run(t, produceSamples(t, addr, samples)) })
	t.Run("recompressed", func(t *testing.T) { run(t, produceRecompressed(t, addr)) })
	t.Run("mutated", func(t *testing.T) { run(t, acceptedMutations(samples)) })
}

// A javaRead is an input line of Decompress.java and its expected output.
type javaRead struct{ name, source, want string }

type compressedSample struct {
	name     string
	accepted bool
	batch    record.Batch
}

func compressedSamples(t *testing.T) (samples []compressedSample) {
	text, err := os.ReadFile("../../../../storage/codec/testdata/portability.txt")
	if err != nil {
		t.Fatal(err)
	}
	plain := record.NewBuilder().Append(1, []byte("k"), nil).Build(record.Options{})
	for line := range strings.Lines(string(text)) {
		if line[0] == '#' {
			continue
		}
		fields := strings.Fields(line)
		id, _ := codec.Parse(strings.Split(line, "-")[0])
		var payload []byte
		for _, field := range fields[2:] {
			digits, times, _ := strings.Cut(field, "*")
			part, _ := hex.DecodeString(digits)
			n, _ := strconv.Atoi(cmp.Or(times, "1"))
			payload = append(payload, bytes.Repeat(part, n)...)
		}
		samples = append(samples, compressedSample{fields[0], fields[1] == "ok", plain.WithRecords(id, payload)})
	}
	return samples
}

// produceSamples sends each sample to pawl. The consumer gets the rejected ones from a
// fake broker that does not look at records.
func produceSamples(t *testing.T, addr string, samples []compressedSample) (reads []javaRead) {
	fake := kfake.MustCluster(kfake.NumBrokers(1))
	t.Cleanup(fake.Close)
	for _, s := range samples {
		switch err := produceBatch(t, addr, s.name, nil, s.batch); {
		case s.accepted && err == nil:
			reads = append(reads, javaRead{s.name, addr + " " + s.name, valuesCRC(s.batch)})
		case !s.accepted && err == kerr.InvalidRecord:
			if err := produceBatch(t, fake.ListenAddrs()[0], s.name, nil, s.batch); err != nil {
				t.Fatalf("%s: fake broker: %v", s.name, err)
			}
			reads = append(reads, javaRead{s.name, fake.ListenAddrs()[0] + " " + s.name, "unreadable"})
		default:
			t.Errorf("%s: produce returns %v", s.name, err)
		}
	}
	return reads
}

func produceRecompressed(t *testing.T, addr string) (reads []javaRead) {
	batch := textBatch(5000)
	for _, setting := range []string{"gzip 1", "gzip 9", "snappy", "lz4 9", "lz4 1", "lz4 17", "zstd -5", "zstd 3", "zstd 22"} {
		name, level, hasLevel := strings.Cut(setting, " ")
		topic, configs := name+level, map[string]*string{"compression.type": &name}
		if hasLevel {
			configs["compression."+name+".level"] = &level
		}
		if err := produceBatch(t, addr, topic, configs, batch); err != nil {
			t.Fatalf("%s: %v", topic, err)
		}
		verify(t, addr, topic, 5000, name)
		reads = append(reads, javaRead{topic, addr + " " + topic, valuesCRC(batch)})
	}
	return reads
}

// acceptedMutations changes compressed data at random, and returns what pawl still accepts.
func acceptedMutations(samples []compressedSample) (reads []javaRead) {
	var seeds []record.Batch
	for _, s := range samples {
		if len(s.batch) < 1000 {
			seeds = append(seeds, s.batch)
		}
	}
	for id := codec.Gzip; id <= codec.Zstd; id++ {
		b, _ := codec.Recompress(textBatch(8), id, 0, 1<<20)
		seeds = append(seeds, b, b)
		if id == codec.Zstd { // without the checksum, which would reject most changes
			bare := slices.Clone(b.Payload()[:len(b.Payload())-4])
			bare[4] &^= 1 << 2
			seeds = append(seeds, slices.Repeat([]record.Batch{b.WithRecords(id, bare)}, 8)...)
		}
	}
	rng, seen := rand.New(rand.NewPCG(1, 2)), map[uint32]bool{}
	for range 200_000 {
		b := seeds[rng.IntN(len(seeds))]
		payload := slices.Clone(b.Payload())
		for range 1 + rng.IntN(2) {
			switch at := rng.IntN(len(payload)); rng.IntN(4) {
			case 0:
				payload = slices.Insert(payload, at+1, byte(rng.IntN(256)>>rng.IntN(8)))
			case 1:
				payload = slices.Delete(payload, at, at+1)
			default:
				payload[at] ^= 1 << rng.IntN(8)
			}
		}
		b = b.WithRecords(b.Codec(), payload)
		if _, _, err := codec.Validate(b, 1<<20); err == nil && !seen[b.CRC()] {
			seen[b.CRC()] = true
			reads = append(reads, javaRead{fmt.Sprintf("%s %x", codec.Name(b.Codec()), payload), hex.EncodeToString(b), valuesCRC(b)})
		}
	}
	return reads
}

func textBatch(records int) record.Batch {
	b := record.NewBuilder()
	for i := range records {
		r := numbered("", i)
		b.Append(1, r.Key, r.Value)
	}
	return b.Build(record.Options{})
}

func valuesCRC(b record.Batch) string {
	crc := crc32.NewIEEE()
	for e := range codec.Records(b, 1<<20) {
		crc.Write(e.Value)
	}
	return fmt.Sprint(crc.Sum32())
}

// produceBatch creates a topic and sends it a batch unchanged.
func produceBatch(t *testing.T, addr, topic string, configs map[string]*string, b record.Batch) error {
	c := franz(t, addr, kgo.MaxVersions(kversion.V3_0_0())) // topics by name
	defer c.Close()
	if _, err := kadm.NewClient(c).CreateTopic(t.Context(), 1, 1, configs, topic); err != nil {
		t.Fatal(err)
	}
	resp, err := (&kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b}}},
	}}).RequestWith(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}
