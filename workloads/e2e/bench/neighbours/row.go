//go:build linux

package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/workloads/e2e/bench/cluster"
	"github.com/pawlbroker/pawl/workloads/load"
)

const systemPawl, systemKafka = "pawl", "Kafka"

// row is the run of one neighbour at one size on one system.
type row struct {
	*options
	*cluster.Cluster
	neighbour     neighbour
	system        string
	percent, size int
	log           io.Writer
	client        *kgo.Client
	admin         *kadm.Client
	keyStore      string // empty unless the neighbour is secured
	clientTLS     *tls.Config

	bystander bystander
	steps     stepTrace
	elections *int32 // nil if they could not be counted
}

// stateLifetime is the time after which groups and transactional ids expire.
func (r *row) stateLifetime() time.Duration {
	lifetime := r.lifetime * time.Duration(100+r.percent) / 200
	if r.system == systemKafka {
		return 3 * lifetime // a new JVM is slow
	}
	return lifetime
}

// launcher shortens the intervals of the chores.
func (r *row) launcher(dir string) cluster.Launcher {
	settings := append([]string{
		"offsets.retention.check.interval.ms=2000", "producer.id.expiration.check.interval.ms=2000",
		"transaction.remove.expired.transaction.cleanup.interval.ms=2000",
		fmt.Sprint("transactional.id.expiration.ms=", r.stateLifetime().Milliseconds()),
		fmt.Sprint("metadata.log.max.record.bytes.between.snapshots=", snapshotBytes), "group.share.max.size=1000",
	}, r.neighbour.settings...)
	if r.system == systemKafka {
		return cluster.Kafka(r.kafkaClassPath, cluster.Config{KeyStore: r.keyStore, Settings: settings})
	}
	return cluster.Pawl(r.pawl, cluster.Config{KeyStore: r.keyStore, Settings: slices.Concat(settings, []string{
		"pawl.monitor.interval.ms=1000", "pawl.predict.window.ms=2000",
		"remote.log.storage.system.enable=true", "pawl.remote.url=file://" + dir, "remote.log.manager.task.interval.ms=1000",
	}, r.settings)})
}

func (r *row) run(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	store, err := os.MkdirTemp(r.dir, "objects-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(store)
	if r.neighbour.secured {
		key, err := rsa.GenerateKey(rand.Reader, 2048)
		if err != nil {
			return err
		}
		r.keyStore = store + ".pem"
		defer os.Remove(r.keyStore)
		if r.clientTLS, err = cluster.WriteKeyStoreOf(key, r.keyStore); err != nil {
			return err
		}
		r.clientTLS.ServerName = "127.0.0.1"
	}
	nodes := cmp.Or(r.nodes, 3)
	if r.kafkaClassPath != "" {
		nodes = cmp.Or(r.nodes, 1)
	}
	if r.Cluster, err = cluster.Start(ctx, r.launcher(store), nodes, r.dir); err != nil {
		return err
	}
	defer func() { err = errors.Join(cmp.Or(r.Err(), err), r.Stop()) }()
	r.client, err = kgo.NewClient(kgo.SeedBrokers(r.Nodes[0].Addr), kgo.ClientID(neighbourID), kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(pollInterval), kgo.RequestTimeoutOverhead(time.Minute))
	if err != nil {
		return err
	}
	defer r.client.Close()
	r.admin = kadm.NewClient(r.client)
	r.admin.SetTimeoutMillis(timeoutMillis)
	if err := r.runPhases(ctx, phase{"start", (*row).prepare}, phase{"build", r.neighbour.build}); err != nil {
		return err
	}
	return r.measure(ctx)
}

// prepare waits for the nodes, and creates the topics that every row has.
func (r *row) prepare(ctx context.Context) error {
	for _, n := range r.Nodes {
		if err := retry(ctx, pollInterval, func() error {
			if r.Err() != nil { // run reports it
				return nil
			}
			attempt, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return load.AwaitBrokers(attempt, n.Addr, len(r.Nodes))
		}); err != nil {
			return err
		}
	}
	if err := r.Err(); err != nil {
		return err
	}
	if err := r.createTopics(ctx, []string{bystanderID}, len(r.Nodes), len(r.Nodes)); err != nil {
		return err
	}
	if !r.neighbour.fillsChoreTopic {
		const segments = 12
		if err := r.fillChoreTopic(ctx, 1<<20, segments, func(i int) []byte { return batch(i, noProducer, 600<<10) }); err != nil {
			return err
		}
	}
	return r.bystander.warmUp(ctx, r)
}

// measure runs the burst and the chores beside the bystander.
func (r *row) measure(ctx context.Context) error {
	epochsBefore, err := r.sumEpochs(ctx)
	if err != nil {
		return err
	}
	measuring, stop := context.WithCancel(ctx)
	defer stop()
	awaitTrace := r.steps.start(measuring, r)
	awaitBystander := r.bystander.start(measuring, r)
	phases := []phase{{"burst", r.neighbour.burst}}
	if !r.neighbour.secured { // the chores do not log in to the HTTP server
		phases = slices.Concat(phases, chores, []phase{{"expiry", r.neighbour.expire}})
	}
	err = r.runPhases(measuring, phases...)
	stop()
	awaitBystander()
	awaitTrace()
	if r.verbose {
		r.steps.printKinds(r.log)
	}

	afterTimeout, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	epochs, countErr := r.sumEpochs(afterTimeout)
	if countErr == nil {
		r.elections = new(epochs - epochsBefore)
	}
	return cmp.Or(err, countErr)
}

// A phase is one part of a row. Its run may be nil.
type phase struct {
	name string
	run  func(*row, context.Context) error
}

func (r *row) runPhases(ctx context.Context, phases ...phase) error {
	for _, p := range phases {
		if p.run == nil {
			continue
		}
		start := time.Now()
		err := p.run(r, ctx)
		if r.verbose {
			fmt.Fprintf(r.log, "%s: %v; %s\n", p.name, time.Since(start).Round(time.Millisecond), r.bystander.describeLongest(start))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return nil
}

// sumEpochs adds the leader epochs of the metadata quorum and of the bystander's partitions. Each node leads one of those,
// so the fencing of any node raises the sum.
func (r *row) sumEpochs(ctx context.Context) (sum int32, err error) {
	describe := &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{{
		Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}},
	}}}
	quorum, err := callOnce[*kmsg.DescribeQuorumResponse](ctx, r.Nodes[0].Addr, describe)
	if err != nil {
		return 0, err
	}
	if len(quorum.Topics) == 0 {
		return 0, fmt.Errorf("DescribeQuorum: error %d", quorum.ErrorCode)
	}
	metadata, err := callOnce[*kmsg.MetadataResponse](ctx, r.Nodes[0].Addr, metadataRequest(bystanderID))
	if err != nil {
		return 0, err
	}
	for _, p := range metadata.Topics[0].Partitions {
		sum += p.LeaderEpoch
	}
	return sum + quorum.Topics[0].Partitions[0].LeaderEpoch, nil
}

// format returns the row of the table. What was not measured is a dash.
func (r *row) format(err error) string {
	p99, longest := r.bystander.summarize()
	cpu, wall := r.steps.summarize()
	elections, failure := "-", ""
	if r.elections != nil {
		elections = fmt.Sprint(*r.elections)
	}
	if err != nil {
		failure = fmt.Sprintf("%.300s", strings.Join(strings.Fields(err.Error()), " "))
	}
	return "| " + strings.Join([]string{r.neighbour.name, fmt.Sprint(r.size), r.system, p99, longest, cpu, wall, elections, failure}, " | ") + " |"
}

func millis(d time.Duration) string { return fmt.Sprintf("%.0f", d.Seconds()*1000) }
