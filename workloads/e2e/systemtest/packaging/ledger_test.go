//go:build helm

package packaging

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func (r release) tlsConfig(t *testing.T) *tls.Config {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM([]byte(read(t, r.dir+"/ca.crt")))
	return config
}

// startLedger writes numbered records through the Service, as admin if the test has created a password. verify stops it
// after one more write, and requires each acknowledged record at its offset.
func (r release) startLedger(t *testing.T, extra ...kgo.Opt) (verify func()) {
	const topic, partitions = "ledger", 10
	options := []kgo.Opt{kgo.SeedBrokers("pawl." + r.namespace + ".svc.cluster.local"), kgo.AlwaysRetryEOF(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(250 * time.Millisecond)}
	if password, err := os.ReadFile(r.dir + "/password"); err == nil {
		options = append(options, kgo.DialTLSConfig(r.tlsConfig(t)), kgo.SASL(scram.Auth{User: "admin", Pass: string(password)}.AsSha512Mechanism()))
	}
	options = append(options, extra...)
	r.run(t, inPod+"topic create "+topic+" --partitions "+strconv.Itoa(partitions))
	producer, err := kgo.NewClient(options...)
	check(t, err)
	t.Cleanup(producer.Close)

	acknowledged := map[string]int64{} // offsets by value
	var longest time.Duration
	stop, done := make(chan struct{}), make(chan error, 1)
	go func() {
		var err error
		for n, isLast := 0, false; err == nil && !isLast; n++ {
			select {
			case <-stop:
				isLast = true
			case <-time.After(100 * time.Millisecond):
			}
			start := time.Now()
			record := &kgo.Record{Topic: topic, Partition: int32(n % partitions), Value: []byte(strconv.Itoa(n))}
			err = producer.ProduceSync(t.Context(), record).FirstErr()
			acknowledged[string(record.Value)], longest = record.Offset, max(longest, time.Since(start))
		}
		done <- err
	}()

	return func() {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		close(stop)
		select {
		case err := <-done:
			check(t, err)
		case <-ctx.Done():
			t.Fatal("writes have not resumed")
		}
		t.Logf("%d acknowledged records; the longest write took %v", len(acknowledged), longest.Round(time.Millisecond))
		consumer, err := kgo.NewClient(append(options, kgo.ConsumeTopics(topic))...)
		check(t, err)
		defer consumer.Close()
		for len(acknowledged) > 0 {
			if ctx.Err() != nil {
				t.Fatalf("%d acknowledged records are missing", len(acknowledged))
			}
			for _, record := range consumer.PollFetches(ctx).Records() {
				if offset, ok := acknowledged[string(record.Value)]; !ok || offset != record.Offset {
					t.Fatalf("record %s at offset %d is a duplicate or has moved", record.Value, record.Offset)
				}
				delete(acknowledged, string(record.Value))
			}
		}
	}
}
