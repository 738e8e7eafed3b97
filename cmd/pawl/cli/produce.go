package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/probe"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/recordjson"
)

type produceFlags struct {
	key, separator    string
	keyed             bool // --key was given
	acks, compression string
	file              string
	partition         int32
	headers           []string
	raw               bool
	records           bool // every line is a record in JSON
	exported          bool // the lines of pawl dump --records are
}

func (f produceFlags) fromFile() bool { return f.file != "" && f.file != "-" }

func (a *App) produce() *cobra.Command {
	var f produceFlags
	cmd := &cobra.Command{
		Use: "produce TOPIC", Short: "Produce lines as records", Args: Positional("TOPIC"),
		Long: `Produce one record for each line of standard input or of a file.

Lines end with LF, CRLF or CR. A byte order mark is dropped, and UTF-16 is converted to UTF-8. Blank lines are skipped
with --file or --key-separator; otherwise they are records, as in kafka-console-producer. --raw turns all of this off.

With --records, every line is a JSON object with the key, value, headers and timestamp of a record, as pawl consume --json
prints it. --json reads only the lines of pawl dump --records that way. Their topic, partition and offset are ignored.`,
		Example: `  echo '{"id":7}' | pawl produce orders --key 7
  pawl produce orders --file orders.txt --compression zstd --acks all`,
		RunE: func(cmd *cobra.Command, args []string) error {
			f.keyed, f.exported = cmd.Flags().Changed("key"), a.json && !f.raw
			opts, err := f.options(args[0])
			if err != nil {
				return err
			}
			in := a.In
			if f.fromFile() {
				file, err := os.Open(f.file)
				if err != nil {
					return fmt.Errorf("%w: give a readable file, or - for standard input", err)
				}
				defer file.Close()
				in = file
			}
			return a.produceLines(cmd.Context(), args[0], in, f, opts)
		},
	}
	a.ClientFlags(cmd)
	flags := cmd.Flags()
	flags.StringVar(&f.key, "key", "", "key of every record (default none)")
	flags.StringVar(&f.separator, "key-separator", "", "separator between key and value in each line")
	flags.StringVar(&f.acks, "acks", "all", "required acknowledgements: 0, 1 or all")
	flags.StringVar(&f.compression, "compression", "none", "none, gzip, snappy, lz4 or zstd")
	flags.StringVar(&f.file, "file", "-", "read lines from this file; - is the standard input")
	flags.BoolVar(&f.raw, "raw", false, "split the input at LF only, and keep every other byte and blank lines")
	flags.BoolVar(&f.records, "records", false, "read each line as a record in JSON")
	flags.Int32Var(&f.partition, "partition", -1, "write to this partition (default by key)")
	flags.StringArrayVar(&f.headers, "header", nil, "header of every record, key=value")
	return cmd
}

var codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// parseAcks reads --acks: 0, 1, or -1 for all.
func parseAcks(s string) (int16, error) {
	switch s {
	case "all", "-1":
		return -1, nil
	case "1":
		return 1, nil
	case "0":
		return 0, nil
	}
	return 0, Usage("--acks %s: want 0, 1 or all", s)
}

func (f produceFlags) options(topic string) ([]kgo.Opt, error) {
	codec, ok := codecs[f.compression]
	if !ok {
		return nil, Usage("--compression %s: want one of %s", f.compression,
			strings.Join(slices.Sorted(maps.Keys(codecs)), ", "))
	}
	if f.keyed && f.separator != "" {
		return nil, Usage("--key and --key-separator are mutually exclusive")
	}
	if f.records && (f.raw || f.separator != "") {
		return nil, Usage("--records excludes --raw and --key-separator")
	}
	acks, err := parseAcks(f.acks)
	if err != nil {
		return nil, err
	}
	if _, err := pairs("--header", f.headers); err != nil {
		return nil, err
	}
	opts := []kgo.Opt{
		kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(codec), kgo.AllowAutoTopicCreation(),
	}
	if f.partition >= 0 {
		opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	switch acks {
	case 0:
		return append(opts, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite()), nil
	case 1:
		return append(opts, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()), nil
	}
	return append(opts, kgo.RequiredAcks(kgo.AllISRAcks())), nil
}

// record makes a record of one line.
func (f produceFlags) record(line []byte, number int64) (*kgo.Record, error) {
	r := &kgo.Record{Value: line}
	if f.records || f.exported && f.separator == "" && recordjson.Tagged(line) {
		var err error
		if r, err = recordjson.Parse(line); err != nil {
			return nil, fmt.Errorf("line %d: invalid JSON record: %w", number, err)
		}
	}
	r.Partition = f.partition
	if f.keyed {
		r.Key = []byte(f.key)
	}
	if f.separator != "" {
		key, value, ok := bytes.Cut(line, []byte(f.separator))
		if !ok {
			return nil, fmt.Errorf("line %d: no key separator %q in it: add one, or change --key-separator", number, f.separator)
		}
		r.Key, r.Value = key, value
	}
	for _, h := range f.headers {
		key, value, _ := strings.Cut(h, "=")
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: key, Value: []byte(value)})
	}
	return r, nil
}

// produced counts acknowledged records.
type produced struct {
	Topic   string `json:"topic"`
	Records int64  `json:"records"`
	Bytes   int64  `json:"bytes"` // of keys and values
	// Partitions has the offsets by partition; records of other producers may lie
	// between them.
	Partitions map[int32]*span `json:"partitions"`

	mu              sync.Mutex
	failed          error // the first
	failedPartition int32
}

type span struct {
	First int64 `json:"first"`
	Last  int64 `json:"last"`
}

func (p *produced) acknowledge(r *kgo.Record, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		if p.failed == nil {
			p.failed, p.failedPartition = err, r.Partition
		}
		return
	}
	p.Records++
	p.Bytes += int64(len(r.Key) + len(r.Value))
	if s := p.Partitions[r.Partition]; s != nil {
		s.First, s.Last = min(s.First, r.Offset), max(s.Last, r.Offset)
	} else {
		p.Partitions[r.Partition] = &span{r.Offset, r.Offset}
	}
}

func (p *produced) acknowledged() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.Records
}

func (p *produced) err() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.failed
}

// Where a topic's max.message.bytes is not known, its default counts; where it is, what the
// client allows at least, and a broker decompresses at most.
const (
	usualBatchBytes = 1_048_588
	leastBatchBytes = 512
	mostBatchBytes  = 64 << 20
)

// batchBytes is how large the batches of a topic may be: its max.message.bytes.
func (a *App) batchBytes(ctx context.Context, client *kgo.Client, topic string) int32 {
	ctx, cancel := context.WithTimeout(ctx, a.timeout.Duration)
	defer cancel()
	configs, err := a.Admin(client).DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return usualBatchBytes
	}
	for _, resource := range configs {
		for _, c := range resource.Configs {
			if n, err := strconv.ParseInt(c.MaybeValue(), 10, 32); err == nil && c.Key == "max.message.bytes" {
				return int32(min(max(n, leastBatchBytes), mostBatchBytes))
			}
		}
	}
	return usualBatchBytes // there is no such topic yet, or it may not be seen
}

// produceLines sends every line of in and waits for the answers. The first
// failure ends it; what was acknowledged until then is still reported.
func (a *App) produceLines(ctx context.Context, topic string, in io.Reader, f produceFlags, opts []kgo.Opt) error {
	var limit atomic.Int32 // is asked for when the first record is there
	limit.Store(usualBatchBytes)
	opts = slices.Clip(append(opts, kgo.ProducerBatchMaxBytesFn(func(string) int32 { return limit.Load() })))
	client, err := a.connect(ctx, append(opts, kgo.RecordDeliveryTimeout(a.timeout.Duration))...)
	if err != nil {
		return err
	}
	defer func() { client.Close() }()
	limit.Store(a.batchBytes(ctx, client, topic))
	result := &produced{Topic: topic, Partitions: map[int32]*span{}}
	lines := newLineReader(in, f)
	dated := false // some record has brought its own timestamp
	readErr := lines.each(func(line []byte, number int64) error {
		r, err := f.record(line, number)
		if err != nil {
			return err
		}
		if !dated && !r.Timestamp.IsZero() {
			// The client measures its delivery timeout from the timestamp, so one without takes over.
			next, err := a.connect(ctx, opts...)
			if err != nil {
				return err
			}
			err = client.Flush(ctx)
			client.Close()
			if client, dated = next, true; err != nil {
				return err
			}
		}
		if dated {
			a.produceWithDeadline(ctx, client, r, result)
		} else {
			client.Produce(ctx, r, result.acknowledge)
		}
		return errors.Join(result.err(), ctx.Err())
	})
	err = cmp.Or(readErr, client.Flush(ctx))
	if failed := result.err(); failed != nil {
		err = a.explainProduce(ctx, client, failed, topic, result.failedPartition)
	}
	if err != nil {
		return fmt.Errorf("%s acknowledged before the error: %w", count(result.acknowledged(), "record"), err)
	}
	lines.warn(a.Err)
	return a.Print(result, func(w io.Writer) {
		fmt.Fprintf(w, "produced %s, %s, to topic %s\n",
			count(result.Records, "record"), count(result.Bytes, "byte"), topic)
	})
}

// produceWithDeadline produces a record that times out like one without a timestamp.
func (a *App) produceWithDeadline(ctx context.Context, client *kgo.Client, r *kgo.Record, result *produced) {
	ctx, cancel := context.WithTimeout(ctx, a.timeout.Duration)
	client.Produce(ctx, r, func(r *kgo.Record, err error) {
		if cancel(); errors.Is(err, context.DeadlineExceeded) {
			err = kgo.ErrRecordTimeout
		}
		result.acknowledge(r, err)
	})
}

// explainProduce is explain for a record that failed. The client retries storage
// errors until the record times out and drops the broker's message, so the
// replicas are asked for the cause.
func (a *App) explainProduce(ctx context.Context, client *kgo.Client, err error, topic string, partition int32) error {
	if errors.Is(err, kgo.ErrRecordTimeout) || errors.Is(err, kerr.KafkaStorageError) {
		ctx, cancel := context.WithTimeout(ctx, probe.Timeout)
		defer cancel()
		if detail, err := lookup(ctx, a.Admin(client), topic); err == nil {
			if full := probe.FullDisks(ctx, client, detail.Partitions[partition].ISR); len(full) > 0 {
				return fmt.Errorf("topic %s: partition %d: %v", topic, partition, full[0])
			}
			if p := probe.PartitionProblem(ctx, client, detail.Partitions[partition].Replicas, topic, partition); p != nil {
				return fmt.Errorf("%s: %s (%s): %s", p.Name(), p.Text, p.Cause, p.NextStep)
			}
		}
	}
	return a.explain(err, topic)
}
