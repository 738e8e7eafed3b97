package standalone_test

import (
	"bufio"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/standalone"
)

const aclBenchTopics = 16

// BenchmarkACLOverhead compares a broker with 10,000 ACLs to one without an authorizer. Each
// iteration sends both the same one-record requests over TCP, with 16 in flight and no fsync.
// The overhead is the median over iterations, which cancels changes in the machine's speed.
func BenchmarkACLOverhead(b *testing.B) {
	for _, api := range []kmsg.Key{kmsg.Produce, kmsg.Fetch} {
		b.Run(api.Name(), func(b *testing.B) {
			const rounds = 20
			send := [...]func(){aclBenchClient(b, api, 0), aclBenchClient(b, api, 10_000)}
			var ratios []float64
			var total [2]time.Duration
			for b.Loop() {
				var took [2]time.Duration
				for _, i := range []int{len(ratios) % 2, 1 - len(ratios)%2} {
					start := time.Now()
					for range rounds {
						send[i]()
					}
					took[i] = time.Since(start)
					total[i] += took[i]
				}
				ratios = append(ratios, took[0].Seconds()/took[1].Seconds())
			}
			slices.Sort(ratios)
			requests := float64(len(ratios) * rounds * aclBenchTopics)
			b.ReportMetric(requests/total[0].Seconds(), "open-req/s")
			b.ReportMetric(requests/total[1].Seconds(), "acl-req/s")
			b.ReportMetric(100*(1-ratios[len(ratios)/2]), "overhead-%")
		})
	}
}

// aclBenchClient starts a broker, and returns a function that sends one request for each topic.
func aclBenchClient(b *testing.B, api kmsg.Key, acls int) func() {
	cfg := standalone.DefaultConfig(1)
	cfg.DataDir, cfg.Listen = b.TempDir(), "127.0.0.1:0"
	if acls > 0 {
		cfg.Node.Broker, _ = metadata.NewBrokerConfig([]metadata.Config{
			{Name: "authorizer.class.name", Value: "org.apache.kafka.metadata.authorizer.StandardAuthorizer"},
			{Name: "allow.everyone.if.no.acl.found", Value: "true"}, // for the set-up; every topic gets ACLs
		})
	}
	broker, err := standalone.Start(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { broker.Shutdown() })
	w := dial(b, broker)
	w.SetDeadline(time.Time{})
	for _, result := range ask[*kmsg.CreateACLsResponse](w, benchACLs(acls)).Results {
		if result.ErrorCode != 0 {
			b.Fatal(*result.ErrorMessage)
		}
	}
	var frames []byte
	for i := range aclBenchTopics {
		name := fmt.Sprint("topic-", i)
		produce, fetch := produceOf(name, plain("value")), fetchOf(name, 0)
		id := w.topic(name, "pawl.flush", "os")
		produce.Version, produce.Acks, produce.Topics[0].TopicID = 13, 1, id
		fetch.Version, fetch.Topics[0].TopicID = 17, id
		if w.produce(produce).ErrorCode != 0 || len(w.fetch(fetch).RecordBatches) == 0 {
			b.Fatalf("cannot use %s", name)
		}
		frames = append(frames, w.frame(map[kmsg.Key]kmsg.Request{kmsg.Produce: produce, kmsg.Fetch: fetch}[api])...)
	}
	responses := bufio.NewReader(w)
	return func() {
		w.put(frames)
		for range aclBenchTopics {
			if _, err := readFrame(responses); err != nil {
				b.Fatal(err)
			}
		}
	}
}

// benchACLs gives ten principals, the client among them, literal or prefixed ACLs on each of n/10 names.
func benchACLs(n int) kmsg.Request {
	req := &kmsg.CreateACLsRequest{Version: 3}
	for i := range n {
		acl := kmsg.CreateACLsRequestCreation{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: fmt.Sprint("topic-", i/10), ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: fmt.Sprint("User:u", i), Host: "*", Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeAllow,
		}
		if i%3 == 0 {
			acl.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
		}
		if i%10 == 0 {
			acl.Principal = "User:ANONYMOUS"
		}
		req.Creations = append(req.Creations, acl)
	}
	return req
}
