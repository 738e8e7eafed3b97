//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/workloads/e2e/bench/cluster"
	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
	"github.com/pawlbroker/pawl/workloads/load"
)

// This file manages the clusters under test. A deployment is one running cluster. Starting one is slow,
// above all for Kafka, so the suite starts it when a row (a workload) first needs it and reuses it for
// later rows. In between, resetDeployment deletes its topics. stopDeployment stops a cluster that cannot be
// reused.
//
// A system is pawl, another build of pawl (the baseline), Kafka, or the null broker, a minimal server that shows the
// machine's limit. A contender is a system that either syncs its writes or does not.

// deploymentKey identifies a cluster that the rows (workloads) of a run share.
type deploymentKey struct {
	system  results.System
	nodes   int
	secured bool
	// nullMode is the --mode of a null broker: "fsync" if it syncs, and otherwise "sendfile". It is part
	// of the key because the null broker has no durability setting per topic.
	nullMode string
}

// deployment is the running cluster of one system.
type deployment struct {
	*cluster.Cluster
	deploymentKey
	suite *suite

	topics     []*topic // the first belongs to the current row
	topicCount int      // number of topics ever created, for unique names
	lastRow    string   // the last row measured; Kafka gets a warm-up round when it changes
}

// ensureDeployment returns the contender's cluster, which it starts if necessary.
func (s *suite) ensureDeployment(ctx context.Context, r row, c results.Contender) (*deployment, error) {
	key := deploymentKey{system: c.System, nodes: r.Nodes, secured: r.secured}
	if c.System == results.Null {
		key.nullMode = "sendfile"
		if c.Synced {
			key.nullMode = "fsync"
		}
	}
	if s.deployments[key] == nil && s.startErrors[key] == nil {
		if err := s.start(ctx, key); err != nil {
			s.startErrors[key] = fmt.Errorf("start %s: %w", key.system, err)
		}
	}
	return s.deployments[key], s.startErrors[key]
}

func (s *suite) launcher(key deploymentKey) cluster.Launcher {
	switch key.system {
	case results.Pawl:
		return cluster.Pawl(s.pawl, cluster.Config{KeyStore: s.keyStore, Secured: key.secured, Settings: s.pawlSettings, JournalsDir: s.journalsDir})
	case results.Baseline:
		return cluster.Pawl(s.baseline, cluster.Config{KeyStore: s.keyStore, Secured: key.secured})
	case results.Kafka:
		return cluster.Kafka(s.kafkaClassPath, cluster.Config{KeyStore: s.keyStore, Secured: key.secured, Settings: s.kafkaSettings})
	}
	return cluster.Null(s.pawl, key.nullMode)
}

func (s *suite) start(ctx context.Context, key deploymentKey) error {
	ctx, cancel := context.WithTimeout(ctx, s.timeout+s.jvmWarmup)
	defer cancel()
	c, err := cluster.Start(ctx, s.launcher(key), key.nodes, s.workDir)
	if err != nil {
		return err
	}
	d := &deployment{Cluster: c, deploymentKey: key, suite: s}
	err = d.awaitReady(ctx)
	// A secured cluster warms up only with its rows, whose paths this plaintext load would not take.
	if err == nil && key.system == results.Kafka && s.jvmWarmup > 0 && !key.secured {
		s.logf("warming up Kafka for %v", s.jvmWarmup)
		err = d.warmUp(ctx)
	}
	if err != nil {
		return errors.Join(err, d.stop())
	}
	s.deployments[key] = d
	return nil
}

// awaitReady waits until every node knows all others, or one has exited.
func (d *deployment) awaitReady(ctx context.Context) error {
	for _, n := range d.Nodes {
		probe := func() error {
			// A node has exited. Stop waiting; the error is returned below.
			if d.Err() != nil {
				return nil
			}
			attempt, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return load.AwaitBrokers(attempt, n.Addr, d.nodes)
		}
		if err := retryUntilSuccess(ctx, probe); err != nil {
			return err
		}
	}
	return d.Err()
}

// warmUp makes the JVM compile the request path, with many small produces and fetches
// in both durability modes.
func (d *deployment) warmUp(ctx context.Context) error {
	const step = 500 * time.Millisecond
	r := newRow("warm-up", "", nil)
	end := time.Now().Add(d.suite.jvmWarmup)
	for synced := false; time.Now().Before(end); synced = !synced {
		t, err := d.prepareTopic(ctx, r, synced)
		if err != nil {
			return err
		}
		// Run small produces, then small fetches, then the fixed-rate producer and consumer of the
		// latency rows.
		cfg := t.rawConfig(smallLoad)
		cfg.Duration = step
		_, produceErr := load.Produce(ctx, cfg)
		cfg.Connections = 8
		cfg.Depth = 1
		cfg.FetchBytes = 16 << 10
		_, fetchErr := load.Fetch(ctx, cfg)
		_, _, liveErr := t.runFixedRate(ctx, d.suite.rate, 2*step)
		if err := errors.Join(produceErr, fetchErr, liveErr); err != nil {
			return fmt.Errorf("warm up: %w", err)
		}
	}
	return d.deleteTopics(ctx)
}

// prepareTopic returns the row's topic with the given durability. It creates and fills the topic, unless an
// earlier round of the row has left it.
func (d *deployment) prepareTopic(ctx context.Context, r row, synced bool) (*topic, error) {
	if err := d.Err(); err != nil {
		return nil, err
	}
	if len(d.topics) == 0 {
		t, err := d.createTopic(ctx, r)
		if err != nil {
			return nil, err
		}
		if r.fill != nil {
			if err := r.fill(ctx, t); err != nil {
				return nil, fmt.Errorf("fill the topic: %w", err)
			}
		}
	}
	return d.topics[0], d.topics[0].setDurability(ctx, synced)
}

// resetDeployment deletes a deployment's topics so that the cluster can be reused. It stops the cluster
// instead if that fails, or if it is the null broker, which cannot delete topics.
func (s *suite) resetDeployment(ctx context.Context, d *deployment) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	if d.system != results.Null {
		err := d.Err()
		if err == nil {
			err = d.deleteTopics(ctx)
		}
		if err == nil {
			return
		}
		s.logf("stopping %s: %v", d.system, err)
	}
	s.stopDeployment(d)
}

// stopDeployment stops a cluster. The next measurement that needs it starts a new one.
func (s *suite) stopDeployment(d *deployment) {
	delete(s.deployments, d.deploymentKey)
	if err := d.stop(); err != nil {
		s.logf("stop %s: %v", d.system, err)
	}
}

func (d *deployment) stop() error {
	for _, t := range d.topics {
		t.client.Close()
	}
	return d.Stop()
}

func (s *suite) stopAll() (err error) {
	for _, d := range s.deployments {
		err = errors.Join(err, d.stop())
	}
	clear(s.deployments)
	return err
}
