package chaoscmd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/schemacmd"
)

// TestMain lets the test binary stand for pawl and for the program under test.
func TestMain(m *testing.M) {
	switch args := append(os.Args[1:], ""); args[0] {
	case "chaos", "group", "schema", guardName:
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
		app := cli.New(os.Stdin, os.Stdout, os.Stderr, os.Getenv)
		root := app.Root()
		root.AddCommand(Command(app), GuardCommand(), schemacmd.Command(app))
		code := app.Execute(ctx, root, os.Args[1:])
		stop()
		os.Exit(code)
	case "payload-program":
		fmt.Println(payloadProgram(args[1]))
		os.Exit(1)
	case "program":
		fmt.Println(program(args[1]))
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// program copies the input to the outputs in turn. Its modes are:
//
//	correct, slow-stop   no bug; the latter takes a second to stop, and then creates a file
//	early, async, share  commits or acknowledges too soon
//	manual               has no group
//	buffer               collects records, and commits without writing them when it is stopped
//	careless             ignores the result of a send
//	weak                 uses acks=1
//	filter               drops the ids that end with 7
//	stall                stops after its first batch
//	thread               lives on without working after an error
//	backoff              exits 25 s after an error
//	batch                commits every 5,000 records
//	schema               drops records until it has read a schema
//	slow-schema          the same for one record a second, and commits automatically
//	poison               exits at the id 100
//	recycle              no bug; exits with 0 after 50 records
//	backwards            writes each batch in reverse
//	pipelined            has several requests in flight without idempotence
//	http, careless-http  see relayOverHTTP
//	producer             has no input, and with the prefix careless- reports records that have failed
func program(mode string) error {
	if strings.HasSuffix(mode, "http") {
		return relayOverHTTP(mode != "http")
	}
	readSchema := func() error { return callHTTP("GET", os.Getenv("SCHEMA_REGISTRY_URL")+"/subjects", "", nil) }
	schemaErr := readSchema()
	if schemaErr != nil && !strings.HasSuffix(mode, "schema") {
		return schemaErr
	}
	dir, outputs := os.Getenv("CHAOS_DIR"), strings.Split(os.Getenv("CHAOS_OUTPUT"), ",")
	opts := []kgo.Opt{kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.MetadataMinAge(250 * time.Millisecond), kgo.FetchMaxWait(500 * time.Millisecond)}
	if strings.HasSuffix(mode, "producer") {
		return produceAlone(append(opts, kgo.DefaultProduceTopic(outputs[0])), dir, mode != "producer")
	}
	opts = append(opts, kgo.ConsumeTopics(strings.Split(os.Getenv("CHAOS_INPUT"), ",")...))
	if mode == "share" {
		opts = append(opts, kgo.ShareGroup("g"))
	} else if mode == "slow-schema" {
		opts = append(opts, kgo.ConsumerGroup("g"), kgo.AutoCommitMarks())
	} else if mode != "manual" {
		opts = append(opts, kgo.ConsumerGroup("g"), kgo.DisableAutoCommit(), kgo.HeartbeatInterval(500*time.Millisecond))
	}
	ctx := context.Background()
	running := ctx
	switch mode {
	case "weak":
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	case "pipelined":
		opts = append(opts, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(5))
	case "buffer", "slow-stop":
		running, _ = signal.NotifyContext(ctx, syscall.SIGTERM)
	}
	client, err := kgo.NewClient(opts...)
	for uncommitted := 0; err == nil; {
		input := client.PollRecords(running, map[string]int{"recycle": 10}[mode]).Records()
		if mode == "buffer" {
			select {
			case <-time.After(time.Second):
			case <-running.Done():
				return client.CommitRecords(ctx, input...)
			}
		} else if running.Err() != nil {
			time.Sleep(time.Second)
			return os.WriteFile(dir+"/stopped", nil, 0o600)
		}
		var output []*kgo.Record
		for _, r := range input {
			if mode != "filter" || !strings.HasSuffix(string(r.Value), "7}") {
				output = append(output, &kgo.Record{Topic: outputs[int(r.Offset)%len(outputs)], Key: r.Key, Value: r.Value})
			}
		}
		for ; mode == "slow-schema" && schemaErr != nil && len(output) > 0; output = output[1:] {
			time.Sleep(time.Second)
			schemaErr = readSchema()
		}
		if schemaErr != nil {
			output, schemaErr = nil, readSchema()
		}
		switch mode {
		case "slow-schema":
			if err = client.ProduceSync(ctx, output...).FirstErr(); err == nil {
				client.MarkCommitRecords(input...)
			}
		case "poison":
			end := slices.IndexFunc(output, func(r *kgo.Record) bool { return string(r.Value) == `{"id":100}` })
			if end >= 0 {
				return errors.Join(client.ProduceSync(ctx, output[:end]...).FirstErr(), errors.New("cannot parse a record"))
			}
			if err = client.ProduceSync(ctx, output...).FirstErr(); err == nil {
				err = client.CommitRecords(ctx, input...)
			}
		case "recycle":
			err = client.ProduceSync(ctx, output...).FirstErr()
			if err == nil {
				err = client.CommitRecords(ctx, input...)
			}
			if uncommitted += len(input); err == nil && uncommitted >= 50 {
				client.Close()
				os.Exit(0)
			}
		case "backwards":
			slices.Reverse(output)
			err = client.ProduceSync(ctx, output...).FirstErr()
		case "batch":
			err = client.ProduceSync(ctx, output...).FirstErr()
			if uncommitted += len(input); err == nil && uncommitted >= 5000 {
				uncommitted, err = 0, client.CommitUncommittedOffsets(ctx)
			}
		case "early":
			err = errors.Join(client.CommitRecords(ctx, input...), client.ProduceSync(ctx, output...).FirstErr())
		case "share":
			client.MarkAcks(kgo.AckAccept, input...)
			err = errors.Join(client.FlushAcks(ctx), client.ProduceSync(ctx, output...).FirstErr())
		case "async-later": // an outage can end early only once some output has matched the input
			if err = client.ProduceSync(ctx, output...).FirstErr(); err == nil && len(output) > 0 {
				mode = "async"
			}
		case "async", "pipelined":
			for _, r := range output {
				client.Produce(ctx, r, nil)
			}
			err = client.CommitRecords(ctx, input...)
		case "careless":
			client.ProduceSync(ctx, output...)
			err = client.CommitRecords(ctx, input...)
		case "stall":
			if len(input) > 0 && input[0].Offset > 0 {
				time.Sleep(time.Hour)
			}
			fallthrough
		default:
			if err = client.ProduceSync(ctx, output...).FirstErr(); err == nil && mode != "manual" {
				err = client.CommitRecords(ctx, input...)
			}
		}
	}
	switch mode {
	case "thread":
		client.Close()
		time.Sleep(time.Hour)
	case "backoff":
		time.Sleep(25 * time.Second)
	}
	return err
}

func produceAlone(opts []kgo.Opt, dir string, careless bool) error {
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return err
	}
	report, err := os.OpenFile(dir+"/acknowledged", os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	for ; err == nil; time.Sleep(100 * time.Millisecond) {
		value := rand.Text()
		if err = client.ProduceSync(context.Background(), kgo.StringRecord(value)).FirstErr(); err == nil || careless {
			_, err = fmt.Fprintln(report, value)
		}
	}
	return err
}
