package chaoscmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/recordcodec"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
	"github.com/pawlbroker/pawl/workloads/chaos/deployment"
	"github.com/pawlbroker/pawl/workloads/chaos/faults"
	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
	"github.com/pawlbroker/pawl/workloads/chaos/recovery"
	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

const (
	// maxEarlyExits is how often, per instance, the program may exit before the faults begin.
	maxEarlyExits = 3
	// maxInterruptTime bounds the reading of the output after an interrupt.
	maxInterruptTime = 20 * time.Second
	// maxPrintedBytes bounds a line of the program's output in the relay's memory.
	maxPrintedBytes = 500
)

// run is one run.
type run struct {
	*options
	progressMu sync.Mutex
	progress   io.Writer
	root       string               // has dir and the logs, and is kept after a failure
	dir        string               // CHAOS_DIR
	direct     deployment.Endpoints // for the decoder and the user's commands; they bypass the relay
	cluster    *deployment.Deployment
	injector   *faults.Injector
	running    []*faults.Instance
	feeder     *feeder                        // nil until the program has started
	encoders   map[string]recordcodec.Encoder // by input topic

	work      *workTracker
	checker   recovery.Checker
	stop      *stop               // or nil
	unchecked map[string][]string // by reason, the faults after which recovery could not be checked

	nextInspection time.Time // the earliest
	nextRoutine    time.Time // the earliest inspection without a sign of loss
	decided        *findings // the violation that has ended the schedule, or nil
	isCutShort     bool      // the schedule has ended at a violation that the rest of --file may yet repair
	isRepetition   bool      // an earlier run was cut short and then passed, so this one does not end early
	restoreErr     error     // of --restore

	inputEnded, awaitingRecovery atomic.Bool
	printed                      localcluster.LogTail // by the program and --setup

	mu    sync.Mutex
	exits []exit
}

// runSeed returns an error unless the verdict is ok.
func runSeed(ctx context.Context, o *options, seed uint64, progress io.Writer, isRepetition bool) (result, error) {
	r := &run{options: o, progress: progress, isRepetition: isRepetition}
	r.injector = &faults.Injector{Relay: relay.New(), Seed: seed, Logf: r.logf, Outage: o.outage, Services: &faults.ServiceTraffic{},
		HasInput: func() bool { return !r.inputEnded.Load() }, Dependency: r.dependency(ctx),
		OneRound: !o.flags.Changed("duration") && len(o.faults) == 0}
	r.injector.BeforeFault = func(isLong bool) error {
		if err := r.endIfViolated(ctx, isLong); err != nil {
			return err
		}
		return r.feeder.abortSome(ctx)
	}
	r.work = newWorkTracker(o, r.injector.Relay)
	r.injector.Work = r.work
	if o.recovery > 0 {
		r.requireRecovery(ctx)
	}
	r.logf("seed %d", seed)
	found, err := r.execute(ctx)
	isEvidence := len(r.running) > 0 && (err != nil || !found.passed()) && !errors.Is(err, errInterrupted)
	if !isEvidence {
		os.RemoveAll(r.root)
		r.root = ""
	} else if logErr := r.writeLog(); logErr != nil {
		r.logf("%v", logErr)
	}
	if r.isCutShort && err == nil && found.passed() {
		r.logf("the program was only waiting for later input, so the run is repeated with all its faults")
		return runSeed(ctx, o, seed, progress, true)
	}
	found.isEarly = found.isEarly || r.isCutShort
	return r.newResult(found, err)
}

// writeLog saves the program's output with its times.
func (r *run) writeLog() error {
	var text []byte
	for _, e := range r.injector.Relay.Output() {
		text = fmt.Appendf(text, "%8.3fs  %s %s\n", e.Time.Seconds(), e.Client.Name, e.Text)
	}
	return os.WriteFile(filepath.Join(r.root, "program.log"), text, 0o600)
}

func (r *run) logf(format string, args ...any) {
	r.progressMu.Lock()
	defer r.progressMu.Unlock()
	fmt.Fprintf(r.progress, "%8.3fs  %s\n", r.injector.Relay.Now().Seconds(), fmt.Sprintf(format, args...))
}

// execute sets up the servers, tests the program, and removes the servers.
func (r *run) execute(ctx context.Context) (found findings, err error) {
	if r.root, err = os.MkdirTemp("", "pawl-chaos"); err != nil {
		return found, err
	}
	r.dir = filepath.Join(r.root, "program")
	if err := os.Mkdir(r.dir, 0o700); err != nil {
		return found, err
	}
	serverDir := filepath.Join(r.root, "servers")
	defer os.RemoveAll(serverDir)

	// The servers outlive an interrupt, so that the output can still be read.
	serving, stopServing := context.WithCancel(context.WithoutCancel(ctx))
	defer stopServing()
	interruptedAt := make(chan time.Duration, 1)
	defer context.AfterFunc(ctx, func() {
		interruptedAt <- r.injector.Relay.Now()
		r.logf("interrupted; looking for violations that are final")
		limit := maxInterruptTime
		if r.restoreCommand != "" {
			limit += r.timeout
		}
		time.AfterFunc(limit, stopServing)
	})()
	if r.cluster, err = deployment.Start(serving, r.brokers, serverDir); err != nil {
		return found, err
	}
	r.injector.Cluster = r.cluster.Cluster
	defer func() {
		for _, i := range r.running {
			i.Crash()
			i.Wait()
		}
		r.injector.Relay.Close()
		err = errors.Join(err, r.cluster.Close())
	}()
	defer stopServing() // before the cluster closes
	if r.direct, err = r.cluster.Serve(serving, r.cluster.Addrs(), func(localcluster.Service) bool { return false }); err != nil {
		return found, err
	}
	if err := r.connectRegistry(serving); err != nil {
		return found, err
	}
	defer func() { err = cmp.Or(r.decoder.err(), err) }()
	if found, err = r.test(ctx); err == nil || ctx.Err() == nil {
		return found, err
	}
	if r.restoreErr != nil {
		return findings{}, fmt.Errorf("%w; %w", errInterrupted, r.restoreErr)
	}
	return r.judgeInterrupted(serving, <-interruptedAt)
}

// test runs the program through the faults, and judges it.
func (r *run) test(ctx context.Context) (found findings, err error) {
	if err := r.prepare(ctx); err != nil {
		return found, err
	}
	if err := r.startProgram(ctx); err != nil {
		return found, err
	}
	if err := r.checkSinkIsNew(ctx); err != nil {
		return found, err
	}
	injectErr := r.feedAndInject(ctx)
	if r.decided != nil {
		return *r.decided, nil
	}
	if injectErr != nil && !errors.Is(injectErr, faults.ErrNoEffect) {
		return found, injectErr
	}
	if found, err = r.finish(ctx); err == nil && found.passed() && injectErr != nil {
		err = injectErr
	}
	return found, err
}

// prepare creates the topics, runs --setup, and checks the input.
func (r *run) prepare(ctx context.Context) error {
	for _, topic := range slices.Concat(r.inputs, r.outputs) {
		// The records of a file may have old timestamps.
		if err := r.cluster.CreateTopic(topic, int32(r.partitions), "retention.ms=-1"); err != nil {
			return err
		}
	}
	if r.setup != "" {
		if err := r.shell(ctx, r.setup, r.printer("setup")); err != nil {
			return fmt.Errorf("--setup: %w", err)
		}
	}
	return r.prepareInput(ctx)
}

// startProgram returns once as many processes have connected as there are instances, and all of the input's
// partitions are being fetched.
func (r *run) startProgram(ctx context.Context) error {
	for n := 1; n <= r.instances; n++ {
		r.running = append(r.running, r.injector.Run(fmt.Sprint("app", n), func(ctx context.Context, client *relay.Client) error {
			return r.runProcess(ctx, client, n)
		}))
	}
	r.logf("waiting for %s to connect", r.program[0])
	var lastMissing string
	for start := time.Now(); ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		r.injector.ExpireSessions()
		connected := len(slices.DeleteFunc(r.injector.Relay.Clients(), func(c *relay.Client) bool { return !c.HasConnected() }))
		unfetched := slices.IndexFunc(r.inputs, func(topic string) bool {
			fetched, _ := r.injector.Relay.Progress(topic)
			return int(fetched) < r.partitions
		})
		var missing string
		switch {
		case connected == 0:
			missing = "connecting to the brokers in KAFKA_BOOTSTRAP_SERVERS"
		case connected < r.instances:
			missing = fmt.Sprintf("connecting from each of its %d instances (--instances)", r.instances)
		case unfetched >= 0:
			missing = fmt.Sprintf("fetching every partition of the topic %q (--input), for which it must use neither SASL nor TLS", r.inputs[unfetched])
		default:
			return nil
		}
		if missing != lastMissing { // each stage has the whole timeout
			lastMissing, start = missing, time.Now()
		}
		if exits := len(r.exitsSoFar()); exits >= maxEarlyExits*r.instances {
			return fmt.Errorf("%s exited %d times without %s", r.program[0], exits, missing)
		}
		if time.Since(start) > r.timeout {
			return fmt.Errorf("%s ran for %v without %s", r.program[0], r.timeout, missing)
		}
	}
	return ctx.Err()
}

var errCleanExit = errors.New("exit status 0")

// runProcess is a faults.Main that never lets its instance finish.
func (r *run) runProcess(ctx context.Context, client *relay.Client, instance int) error {
	sockets, closeSockets := context.WithCancel(context.Background())
	defer closeSockets()
	brokers, err := client.Listen(sockets, r.cluster.Addrs())
	var endpoints deployment.Endpoints
	if err == nil { // with a proxy of its own, the Kafka requests made for a process are known to be its own
		endpoints, err = r.cluster.Serve(sockets, brokers, r.injector.Services.Fails)
	}
	if err == nil {
		env := append(r.environment(endpoints), fmt.Sprint("CHAOS_INSTANCE=", instance))
		err = cmp.Or(runGuarded(client.Context(), ctx, r.program, env, nil, func(line string) {
			client.Note(relay.Printed, "| "+terminal.Quote(strings.ReplaceAll(line[:min(len(line), maxPrintedBytes)], "\t", "  ")))
			r.printer(client.Name)(line)
		}), errCleanExit)
	}
	if ctx.Err() == nil && !client.IsClosed() {
		fmt.Fprintf(&r.printed, "%s exited: %v\n", client.Name, err)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.exits = append(r.exits, exit{client.Name, r.injector.Relay.Now().Milliseconds(), err.Error(), !errors.Is(err, errCleanExit)})
	}
	return err
}

func (r *run) exitsSoFar() []exit {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]exit{}, r.exits...)
}

// stopProgram sends SIGTERM to all instances, and kills those that outlast the grace period or ctx.
func (r *run) stopProgram(ctx context.Context) {
	defer context.AfterFunc(ctx, func() {
		for _, client := range r.injector.Relay.Clients() {
			client.Close()
		}
	})()
	var stopping sync.WaitGroup
	for _, i := range r.running {
		stopping.Go(func() {
			i.Stop(faults.GracePeriod) // an error only means that it had to be killed
			i.Wait()
		})
	}
	stopping.Wait()
}

func (r *run) feedAndInject(ctx context.Context) error {
	feedCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	client, err := r.newProducer(feedCtx)
	if err != nil {
		return err
	}
	defer client.Close()
	r.feeder = &feeder{run: r, client: client}
	if len(r.inputs) == 0 {
		return r.inject(ctx)
	}
	if err := r.feeder.abortSome(ctx); err != nil { // a small file may end before the first fault
		return err
	}
	stop, fed := make(chan struct{}), make(chan error)
	go func() { fed <- r.feeder.feed(feedCtx, stop) }()
	err = r.inject(ctx)
	close(stop)
	defer time.AfterFunc(max(r.timeout, time.Minute), cancel).Stop()
	if feedErr := <-fed; feedErr != nil && (err == nil || errors.Is(err, faults.ErrNoEffect)) {
		return fmt.Errorf("feed %s: %w", strings.Join(r.inputs, ", "), feedErr)
	}
	return err
}

func (r *run) inject(ctx context.Context) error {
	err := r.injector.Inject(ctx, r.duration, r.faults)
	if r.stop != nil || r.isCutShort {
		return nil // finish reports it
	}
	if err == nil && len(r.injector.Injected) == 0 {
		return fmt.Errorf("the faults %w in %v; raise --duration", faults.ErrNoEffect, r.duration)
	}
	return err
}

// shell runs a command of the user, whose connections bypass the relay.
func (r *run) shell(ctx context.Context, command string, output func(line string)) error {
	return r.shellTo(ctx, command, nil, output)
}

// shellTo is shell with the argument stdout of runGuarded.
func (r *run) shellTo(ctx context.Context, command string, stdout io.Writer, output func(line string)) error {
	ctx, cancel := r.commandContext(ctx)
	defer cancel()
	err := runGuarded(ctx, ctx, []string{"sh", "-c", command}, r.environment(r.direct), stdout, output)
	return cmp.Or(context.Cause(ctx), err)
}

func (r *run) commandContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, r.timeout, fmt.Errorf("still running after --timeout %v", r.timeout))
}

func (r *run) environment(e deployment.Endpoints) []string {
	list := strings.Join(e.Brokers, ",")
	return []string{
		"KAFKA_BOOTSTRAP_SERVERS=" + list, "PAWL_BROKERS=" + list,
		"SCHEMA_REGISTRY_URL=" + e.RegistryURL, "PAWL_REGISTRY=" + e.RegistryURL, "KAFKA_REST_URL=" + e.ProxyURL,
		"CHAOS_INPUT=" + strings.Join(r.inputs, ","), "CHAOS_OUTPUT=" + strings.Join(r.outputs, ","), "CHAOS_DIR=" + r.dir,
		"PAWL_COMMAND_CONFIG=", // the user's is for another cluster
	}
}

// printer returns the destination of a process's output.
func (r *run) printer(name string) func(line string) {
	return func(line string) {
		fmt.Fprintf(&r.printed, "%s | %s\n", name, line)
		if r.verbose {
			r.logf("%s | %s", name, line)
		}
	}
}
