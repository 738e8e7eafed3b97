package chaoscmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/cmd/pawl/cli"
)

// TestMain lets the test binary stand for pawl and for the program under test.
func TestMain(m *testing.M) {
	switch args := append(os.Args[1:], ""); args[0] {
	case "chaos", "group", guardName:
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
		app := cli.New(os.Stdin, os.Stdout, os.Stderr, os.Getenv)
		root := app.Root()
		root.AddCommand(Command(app), GuardCommand())
		code := app.Execute(ctx, root, os.Args[1:])
		stop()
		os.Exit(code)
	case "program":
		fmt.Println(program(args[1]))
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// program copies the input to the output. The modes early and async commit too soon, and the mode manual never.
// The mode share acknowledges too soon.
func program(mode string) error {
	resp, err := http.Get(os.Getenv("SCHEMA_REGISTRY_URL") + "/subjects")
	if err != nil || resp.StatusCode != http.StatusOK {
		return fmt.Errorf("registry: %v, %v", resp, err)
	}
	opts := []kgo.Opt{kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.ConsumeTopics(os.Getenv("CHAOS_INPUT")), kgo.DefaultProduceTopic(os.Getenv("CHAOS_OUTPUT")),
		kgo.MetadataMinAge(250 * time.Millisecond), kgo.FetchMaxWait(500 * time.Millisecond)}
	if mode == "share" {
		opts = append(opts, kgo.ShareGroup("g"))
	} else if mode != "manual" {
		opts = append(opts, kgo.ConsumerGroup("g"), kgo.DisableAutoCommit(), kgo.HeartbeatInterval(500*time.Millisecond))
	}
	client, err := kgo.NewClient(opts...)
	for ctx := context.Background(); err == nil; {
		input := client.PollFetches(ctx).Records()
		var output []*kgo.Record
		for _, r := range input {
			output = append(output, &kgo.Record{Key: r.Key, Value: r.Value})
		}
		switch mode {
		case "early":
			err = errors.Join(client.CommitRecords(ctx, input...), client.ProduceSync(ctx, output...).FirstErr())
		case "share":
			client.MarkAcks(kgo.AckAccept, input...)
			err = errors.Join(client.FlushAcks(ctx), client.ProduceSync(ctx, output...).FirstErr())
		case "async":
			for _, r := range output {
				client.Produce(ctx, r, nil)
			}
			err = client.CommitRecords(ctx, input...)
		default:
			if err = client.ProduceSync(ctx, output...).FirstErr(); err == nil && mode != "manual" {
				err = client.CommitRecords(ctx, input...)
			}
		}
	}
	return err
}
