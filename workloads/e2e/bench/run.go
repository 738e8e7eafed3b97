//go:build linux

package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/workloads/e2e/bench/cluster"
	"github.com/pawlbroker/pawl/workloads/e2e/bench/disk"
	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
)

// suite runs the selected rows, which are workloads. It measures each for every contender (a system with one
// durability setting) in several rounds. One such measurement is a cell.
type suite struct {
	*options
	workDir       string
	journalsDir   string        // below --journal-dir, or empty
	resultEncoder *json.Encoder // writes the result file
	progress      io.Writer
	started       time.Time

	keyStore  string // empty without TLS rows
	clientTLS *tls.Config

	// deployments are the running clusters. They stay up from row to row, and only one has load at a time.
	deployments map[deploymentKey]*deployment
	// startErrors keep a system that cannot start from costing a timeout in every row.
	startErrors map[deploymentKey]error
}

// run writes the results to o.out. A failed cell is a result and not an error.
func run(ctx context.Context, o *options, progress io.Writer) (err error) {
	s := &suite{
		options:     o,
		progress:    progress,
		started:     time.Now(),
		deployments: map[deploymentKey]*deployment{},
		startErrors: map[deploymentKey]error{},
	}
	if s.workDir, err = os.MkdirTemp(o.dir, "pawl-bench-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.stopAll(), os.RemoveAll(s.workDir), os.RemoveAll(s.journalsDir)) }()
	if o.journalDir != "" {
		if s.journalsDir, err = os.MkdirTemp(o.journalDir, "pawl-bench-"); err != nil {
			return err
		}
	}
	out, err := os.Create(o.out)
	if err != nil {
		return err
	}
	defer out.Close()
	s.resultEncoder = json.NewEncoder(out)
	if slices.ContainsFunc(o.rows, func(r row) bool { return r.tls || r.secured }) {
		s.keyStore = filepath.Join(s.workDir, "node.pem")
		if s.clientTLS, err = cluster.WriteKeyStore(s.keyStore); err != nil {
			return err
		}
	}

	header := results.Run{
		Started: s.started,
		Command: strings.Join(append([]string{"bench"}, os.Args[1:]...), " "),
		Machine: describeMachine(),
		Build:   describeBuild(ctx, o.pawl),
	}
	if err := s.resultEncoder.Encode(results.Entry{Run: &header}); err != nil {
		return err
	}

	for i, r := range o.rows {
		if err := s.runRow(ctx, r); err != nil {
			return err
		}
		// Stop the clusters if the next row needs others. Otherwise only delete their topics.
		if i+1 == len(o.rows) || o.rows[i+1].Nodes != r.Nodes || o.rows[i+1].secured != r.secured {
			if err := s.stopAll(); err != nil {
				return err
			}
		}
		for _, d := range s.deployments {
			s.resetDeployment(ctx, d)
		}
	}
	return nil
}

// runRow measures a workload for every contender in each round. The order is random, because a cell
// can slow down the next one, as when the disk discards its files.
func (s *suite) runRow(ctx context.Context, r row) error {
	if r.saturationPercent > 0 {
		if err := s.findSaturation(ctx, r); err != nil {
			return err
		}
		r.Description += fmt.Sprintf(": %d records/s for %v", s.percentOfSaturation(r.saturationPercent), s.rateDuration)
	} else if r.ratePercent > 0 {
		r.Description += fmt.Sprintf(": %d records/s for %v", s.rate*r.ratePercent/100, s.rateDuration)
		r.RoundSeconds = s.rateDuration.Seconds()
		if s.steady {
			r.Description += ", while segments roll and expire"
		}
	}
	if err := s.resultEncoder.Encode(results.Entry{Row: &r.Row}); err != nil {
		return err
	}
	contenders := r.contenders(s.systems)
	failed := map[results.Contender]bool{}
	rounds := s.rounds
	if r.slow {
		rounds = s.slowRounds
	}
	cells := map[results.Contender][]results.Cell{}
	var deadline time.Time
	for round := 0; round < rounds || time.Now().Before(deadline) && !isDecided(r, cells); round++ {
		for _, i := range rand.Perm(len(contenders)) {
			c := contenders[i]
			// The baseline runs only in the last of the regular rounds, and only pawl and Kafka in the extra ones.
			skips := c.System == results.Baseline && round < rounds-s.baselineRounds ||
				round >= rounds && c.System != results.Pawl && c.System != results.Kafka
			if failed[c] || skips {
				continue
			}
			cell, err := s.runUndisturbed(ctx, r, c, round+1, round+1 == rounds)
			if err != nil {
				return err
			}
			failed[c] = cell.Sample == nil
			if !cell.Disturbed {
				cells[c] = append(cells[c], cell)
			}
		}
		if round == 0 {
			deadline = time.Now().Add(s.rowTime) // the first round includes the warm-up
		}
	}
	return nil
}

// runUndisturbed runs and records a cell, and repeats it while it is disturbed. It returns the last attempt.
func (s *suite) runUndisturbed(ctx context.Context, r row, c results.Contender, round int, isLastRound bool) (cell results.Cell, _ error) {
	for range results.MaxAttempts {
		start := time.Now()
		sample, err := s.runCell(ctx, r, c, round, isLastRound)
		if ctx.Err() != nil {
			return cell, ctx.Err()
		}
		cell = results.Cell{Row: r.Name, Contender: c, Round: round, Seconds: time.Since(start).Seconds()}
		switch {
		case c.System == results.Baseline && errors.Is(err, kerr.UnsupportedVersion):
			s.logf("%-18s %-17s skipped: this build lacks an API that the row needs", r.Name, c)
			return cell, nil
		case err != nil:
			cell.Error = err.Error()
		default:
			cell.Sample, cell.Disturbed = sample, sample[results.StolenPercent] > results.MaxStolenPercent
		}
		s.logf("%-18s %-17s round %d: %s", r.Name, c, round, summarize(r, cell))
		if err := s.resultEncoder.Encode(results.Entry{Cell: &cell}); err != nil || !cell.Disturbed {
			return cell, err
		}
	}
	return cell, nil
}

// withStolenTime adds to a measurement what the hypervisor took meanwhile.
func (s *suite) withStolenTime(measure func() (results.Sample, error)) (results.Sample, error) {
	before, beforeErr := s.readMachineUsage()
	sample, err := measure()
	after, afterErr := s.readMachineUsage()
	if err := errors.Join(err, beforeErr, afterErr); err != nil {
		return nil, err
	}
	stolen := after.stolen - before.stolen
	sample[results.StolenSeconds] = stolen.Seconds()
	// A hypervisor also takes the time for emulating the disk, about a second per GB. That is the load's own doing.
	forDisk := time.Duration(after.diskBytes-before.diskBytes) * (time.Second / 1e9)
	sample[results.StolenPercent] = 100 * float64(max(stolen-forDisk, 0)) / float64(after.capacitySince(before))
	return sample, nil
}

// maxMargin is the precision at which a row needs no extra rounds.
const maxMargin = 0.10

// isDecided reports whether each of the row's ratios to Kafka is precise enough. For latency that is the median, since
// the tails vary severalfold.
func isDecided(r row, cells map[results.Contender][]results.Cell) bool {
	return !slices.ContainsFunc(r.Modes, func(mode results.Mode) bool {
		ratio := results.Compare(cells[mode.Contender(results.Pawl)], cells[mode.Contender(results.Kafka)], cmp.Or(r.Throughput, results.P50))
		return ratio.Rounds > 0 && ratio.Margin > maxMargin
	})
}

// measureDiskLimit runs the row's load on the bare disk. The replicas of a row share that rate.
func (s *suite) measureDiskLimit(ctx context.Context, r row) (results.Sample, error) {
	if err := s.awaitIdle(ctx); err != nil {
		return nil, err
	}
	rate, err := r.diskLoad.Measure(ctx, s.workDir, s.duration, s.dataMiB<<20/4)
	if r.Throughput == results.MBPerSecond {
		rate *= float64(r.diskLoad.BlockBytes) / 1e6
	}
	return results.Sample{r.Throughput: rate * cmp.Or(r.diskScale, 1) / float64(r.Nodes)}, err
}

// runCell measures one round of one contender.
func (s *suite) runCell(ctx context.Context, r row, c results.Contender, round int, isLastRound bool) (results.Sample, error) {
	if c.System == results.Disk {
		return s.withStolenTime(func() (results.Sample, error) { return s.measureDiskLimit(ctx, r) })
	}
	d, err := s.ensureDeployment(ctx, r, c)
	if err != nil {
		return nil, err
	}
	needsWarmupRound := c.System == results.Kafka && s.jvmWarmup > 0 && (!r.slow || r.warmsUp) && d.lastRow != r.Name
	d.lastRow = r.Name
	if needsWarmupRound {
		if err := s.warmUpRow(ctx, d, r, c); err != nil {
			return nil, fmt.Errorf("warm-up round: %w", err)
		}
	}
	// Counting disk writes needs a final sync, which takes longer than an unsynced measurement itself.
	// Short unsynced rows therefore count them only in the last round.
	opts := measureOptions{countWrites: c.Synced || r.keepsTopic() || r.slow || isLastRound}
	if s.profileDir != "" && c.System == results.Pawl {
		opts.profilePath = filepath.Join(s.profileDir, fmt.Sprintf("%s-%s-%d.pprof", r.Name, strings.ReplaceAll(c.String(), " ", "-"), round))
	}
	return s.measure(ctx, d, r, c, opts)
}

// warmUpRow lets the JVMs compile the code that a row is the first to use. It discards rounds until their compilers
// take less than a tenth of a core, or for --jvm-warmup.
func (s *suite) warmUpRow(ctx context.Context, d *deployment, r row, c results.Contender) error {
	c.Synced = false // more requests, so the compilers' thresholds come sooner
	for end := time.Now().Add(s.jvmWarmup); time.Now().Before(end); {
		start, before := time.Now(), d.CompileTime()
		sample, err := s.measure(ctx, d, r, c, measureOptions{isWarmUp: true})
		if err != nil {
			return err
		}
		cores, metered := sample[results.CompilerCores]
		if !metered {
			cores = float64(d.CompileTime()-before) / float64(time.Since(start))
		}
		s.logf("%-18s warm-up: Kafka's compilers took %.2f cores", r.Name, cores)
		if cores < results.BusyCompilerCores {
			break
		}
	}
	return nil
}

// measure prepares the row's topic, drives it once, and removes what the next cell
// does not need.
func (s *suite) measure(parent context.Context, d *deployment, r row, c results.Contender, opts measureOptions) (sample results.Sample, err error) {
	ctx, cancel := context.WithTimeout(parent, s.timeout)
	defer cancel()
	defer func() {
		if err != nil {
			err = errors.Join(err, d.Err()) // a node that has exited may explain the error
		}
		switch {
		case err != nil && ctx.Err() != nil:
			err = fmt.Errorf("timed out after %v: %w", s.timeout, err)
			s.stopDeployment(d) // it may still be working
		case err != nil || !r.keepsTopic():
			s.resetDeployment(parent, d) // deletes the topics
		}
	}()
	t, err := d.prepareTopic(ctx, r, c.Synced)
	if err != nil {
		return nil, err
	}
	if err := s.awaitIdle(ctx); err != nil {
		return nil, err
	}
	t.measureOptions = opts
	return s.withStolenTime(func() (results.Sample, error) { return r.drive(ctx, t) })
}

// awaitIdle writes all dirty pages and waits until the brokers and the disks are idle, so that a cell
// does not pay for writeback, deletes or compilation that another has left.
func (s *suite) awaitIdle(ctx context.Context) error {
	const (
		interval = 100 * time.Millisecond
		idleCPU  = interval / 5
		maxWait  = 2 * time.Second // a cluster with many partitions is never idle
	)
	if err := disk.Sync(s.workDir); err != nil {
		return err
	}
	runtime.GC()
	for range maxWait / interval {
		before := s.brokersCPU(nil)
		if err := franz.Sleep(ctx, interval); err != nil {
			return err
		}
		if s.brokersCPU(nil)-before <= idleCPU {
			break
		}
	}
	for _, dir := range s.dirs() {
		if err := disk.Sync(dir); err != nil {
			return err
		}
		settled, err := disk.Settle(ctx, dir, s.settle)
		if err != nil {
			return err
		}
		if !settled && s.settle > 0 {
			s.logf("the disk of %s is still busy after %v", dir, s.settle)
		}
	}
	return nil
}

// brokersCPU returns the CPU time of all clusters, except for one if that is not nil.
func (s *suite) brokersCPU(except *deployment) (total time.Duration) {
	for _, d := range s.deployments {
		if d != except {
			usage, _ := d.Usage() // a dead cluster is idle, and fails its own next cell
			total += usage.CPU
		}
	}
	return total
}

// dirs returns the directories that hold the brokers' files.
func (s *suite) dirs() []string {
	if s.journalsDir == "" {
		return []string{s.workDir}
	}
	return []string{s.workDir, s.journalsDir}
}

func (s *suite) logf(format string, args ...any) {
	elapsed := int(time.Since(s.started).Seconds())
	fmt.Fprintf(s.progress, "%3d:%02d %s\n", elapsed/60, elapsed%60, fmt.Sprintf(format, args...))
}

func summarize(r row, cell results.Cell) string {
	if cell.Error != "" {
		return "failed: " + cell.Error
	}
	var parts []string
	if cell.Disturbed {
		parts = append(parts, "disturbed:")
	}
	metrics := []results.Metric{
		r.Throughput, results.P50, results.P99, results.P999, results.P99Alone, results.RestartSeconds, results.WritePause, results.MeanRoundTrip,
		results.CPUSecondsPerGB, results.PeakMiB, results.WrittenPerByte, results.CompilerCores, results.StolenPercent,
	}
	for _, m := range metrics {
		if v, ok := cell.Sample[m]; ok {
			parts = append(parts, fmt.Sprintf("%s=%s", m, results.Figure{Median: v, Rounds: 1}))
		}
	}
	return strings.Join(parts, " ")
}

// retryUntilSuccess repeats try until it succeeds or ctx ends. It does not retry UNSUPPORTED_VERSION.
func retryUntilSuccess(ctx context.Context, try func() error) error {
	for {
		err := try()
		if err == nil || errors.Is(err, kerr.UnsupportedVersion) {
			return err
		}
		if sleepErr := franz.Sleep(ctx, 20*time.Millisecond); sleepErr != nil {
			return err
		}
	}
}
