//go:build outages && linux

package outages

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// franzArgument, as the first argument, makes the test binary the franz-go program of clientCommands.
const franzArgument = "franz-go"

// franzOptions are the settings that -set accepts for franz-go.
var franzOptions = map[string]func(time.Duration) kgo.Opt{
	"DialTimeout":            kgo.DialTimeout,
	"MetadataMaxAge":         kgo.MetadataMaxAge,
	"MetadataMinAge":         kgo.MetadataMinAge,
	"RequestTimeoutOverhead": kgo.RequestTimeoutOverhead,
	"RetryTimeout":           kgo.RetryTimeout,
	"FetchMaxWait":           func(d time.Duration) kgo.Opt { return kgo.FetchMaxWait(d) },
	"ProduceRequestTimeout":  func(d time.Duration) kgo.Opt { return kgo.ProduceRequestTimeout(d) },
}

func runFranz(args []string) {
	common := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(args[0], ",")...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, func() string {
			return time.Now().Format(time.StampMilli)
		})),
	}
	for _, setting := range args[4:] {
		name, value, _ := strings.Cut(setting, "=")
		if franzOptions[name] == nil {
			log.Fatalf("%s is not one of %v", name, slices.Sorted(maps.Keys(franzOptions)))
		}
		common = append(common, franzOptions[name](orExit(time.ParseDuration(value))))
	}
	member := func(group string, opts ...kgo.Opt) []kgo.Opt {
		return slices.Concat(common, opts, []kgo.Opt{kgo.ConsumerGroup(group), kgo.ConsumeTopics(inputTopic)})
	}
	ctx := context.Background()
	go franzProduce(ctx, orExit(kgo.NewClient(common...)))
	go franzConsume(ctx, orExit(kgo.NewClient(member(args[1])...)))
	go func() {
		for ; ; time.Sleep(2 * pace) {
			franzInspect(kadm.NewClient(orExit(kgo.NewClient(common...))), args[1])
		}
	}()
	relay := member(args[2], kgo.TransactionalID(args[3]), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for range time.Tick(pace) {
		session := orExit(kgo.NewGroupTransactSession(relay...))
		log.Print("relay: ", franzRelay(ctx, session))
		session.Close()
	}
}

func franzProduce(ctx context.Context, client *kgo.Client) {
	value := make([]byte, valueBytes)
	rand.Read(value) // franz-go compresses by default
	for range time.Tick(pace) {
		for p := range int32(partitions) {
			r := &kgo.Record{Topic: "franz-go", Partition: p, Key: []byte(rand.Text()), Value: value}
			printStep(sent, r)
			client.Produce(ctx, r, func(r *kgo.Record, err error) {
				if err != nil {
					log.Print("producer: ", err)
					printStep(failed, r)
					return
				}
				printStep(acked, r)
			})
		}
	}
}

func franzConsume(ctx context.Context, client *kgo.Client) {
	for range time.Tick(pace) {
		records := client.PollFetches(ctx).Records()
		printStep(consumed, records...)
		if err := client.CommitRecords(ctx, records...); err != nil {
			log.Print("consumer: ", err)
			continue
		}
		printStep(committed, records...)
	}
}

func franzInspect(admin *kadm.Client, group string) {
	defer admin.Close()
	ctx, cancel := context.WithTimeout(context.Background(), adminTimeout)
	defer cancel()
	cluster, metadataErr := admin.Metadata(ctx, inputTopic)
	_, listErr := admin.ListGroups(ctx)
	groups, describeErr := admin.DescribeGroups(ctx, group)
	if err := errors.Join(metadataErr, listErr, describeErr, groups.Error()); err != nil {
		log.Print("admin: ", err)
		return
	}
	for p := range cluster.Topics[inputTopic].Partitions {
		fmt.Println(inspected, p, group)
	}
}

// franzRelay copies records until an error requires a new session.
func franzRelay(ctx context.Context, session *kgo.GroupTransactSession) error {
	// This ends the open transaction of the previous session, whose offsets the consumer would wait for.
	if _, _, err := session.Client().ProducerID(ctx); err != nil {
		return err
	}
	for ; ; time.Sleep(pace) {
		var copies []*kgo.Record
		for _, r := range session.PollFetches(ctx).Records() {
			copies = append(copies,
				&kgo.Record{Topic: "franz-go-copy", Partition: r.Partition, Key: r.Key, Value: r.Value})
		}
		if err := session.Begin(); err != nil {
			return err
		}
		produced := session.ProduceSync(ctx, copies...).FirstErr() == nil
		didCommit, err := session.End(ctx, kgo.TransactionEndTry(produced))
		if err != nil {
			return err
		}
		if didCommit {
			printStep(relayed, copies...)
		}
	}
}

func printStep(s step, records ...*kgo.Record) {
	for _, r := range records {
		fmt.Println(s, r.Partition, string(r.Key))
	}
}

func orExit[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
