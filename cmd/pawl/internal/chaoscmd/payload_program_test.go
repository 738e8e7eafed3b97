package chaoscmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/serde"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/registryclient"
)

// payloadProgram processes batches of the input, and commits each afterwards. Its modes are:
//
//	copy          copies the records to the output, and never calls the registry
//	convert       decodes each value, and encodes it with the subject output-value
//	careless      is convert, but ignores the result of a send
//	store         appends the header id to $CHAOS_DIR/rows
//	dirty-store   is store, but reads aborted records
//	early-store   is store, but commits first
//	careless-store is store, but only logs a failure
//	store-only    is store, but commits nothing after a restart
func payloadProgram(mode string) error {
	ctx, isolation := context.Background(), kgo.ReadCommitted()
	if mode == "dirty-store" {
		isolation = kgo.ReadUncommitted()
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.MetadataMinAge(250*time.Millisecond), kgo.FetchMaxWait(500*time.Millisecond), kgo.HeartbeatInterval(500*time.Millisecond),
		kgo.ConsumeTopics(strings.Split(os.Getenv("CHAOS_INPUT"), ",")...), kgo.ConsumerGroup("g"), kgo.DisableAutoCommit(), kgo.FetchIsolationLevel(isolation))
	if err != nil {
		return err
	}
	process := storeIDs
	if !strings.Contains(mode, "store") {
		convert, err := newConverter(ctx, mode)
		if err != nil {
			return err
		}
		process = func(input []*kgo.Record) error {
			var output []*kgo.Record
			for _, r := range input {
				value, err := convert(r.Value)
				if err != nil {
					return err
				}
				output = append(output, &kgo.Record{Topic: "output", Key: r.Key, Value: value})
			}
			if err := client.ProduceSync(ctx, output...).FirstErr(); mode != "careless" {
				return err
			}
			return nil
		}
	}
	earlierRows, _ := os.ReadFile(os.Getenv("CHAOS_DIR") + "/rows")
	commits := mode != "store-only" || len(earlierRows) == 0
	for err == nil {
		input := client.PollFetches(ctx).Records()
		if mode == "early-store" {
			err = errors.Join(client.CommitRecords(ctx, input...), process(input))
		} else if mode == "careless-store" {
			fmt.Println("stored a batch:", process(input))
			err = client.CommitRecords(ctx, input...)
		} else if err = process(input); err == nil && commits {
			err = client.CommitRecords(ctx, input...)
		}
	}
	return err
}

func newConverter(ctx context.Context, mode string) (func([]byte) ([]byte, error), error) {
	if mode == "copy" {
		return func(value []byte) ([]byte, error) { return value, nil }, nil
	}
	registry, err := registryclient.New(registryclient.Config{Addresses: os.Getenv("SCHEMA_REGISTRY_URL"), Timeout: time.Second})
	if err != nil {
		return nil, err
	}
	codec := serde.New(registryclient.Resolver{Client: registry}, serde.DefaultCacheBytes)
	output, err := codec.ByVersion(ctx, "output-value", schema.LatestVersion)
	return func(value []byte) ([]byte, error) {
		decoded, err := codec.Decode(ctx, value, nil, 1<<20)
		if err != nil {
			return nil, err
		}
		return output.Encode(decoded.JSON, "")
	}, err
}

func storeIDs(input []*kgo.Record) error {
	var lines []byte
	for _, r := range input {
		id, _ := lastHeader(r, "id")
		lines = fmt.Appendln(lines, id)
	}
	rows, err := os.OpenFile(os.Getenv("CHAOS_DIR")+"/rows", os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = rows.Write(lines)
	return errors.Join(err, rows.Close())
}
