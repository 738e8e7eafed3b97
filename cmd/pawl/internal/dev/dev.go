package dev

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/profile"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/internal/sys/ports"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
	"github.com/pawlbroker/pawl/workloads/chaos/peerproxy"
)

// shutdownTimeout is how long nodes may take to stop before they are killed.
const shutdownTimeout = 30 * time.Second

// quorumTimeout is how long the other nodes may take to become ready after one has exited. They never
// do if the cluster is new, or if they are not a majority of the voters.
const quorumTimeout = 15 * time.Second

// The routine lines of a start are hidden until settleTime after the nodes are ready, because logs lag behind. They
// return sooner if a node exits, or if the nodes are not ready within quorumTimeout.
const settleTime = time.Second

// Command is `pawl dev`.
func Command(a *cli.App) *cobra.Command {
	var chaosFlags chaosFlags
	var count int
	var listen, dataDir string
	var set []string
	var asJSON, secure, verbose, controlled, watchStdin bool
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a cluster on this machine",
		Long: fmt.Sprintf(`Run a local cluster, one process per broker, until Ctrl-C. Each log line is prefixed with its node id. A node that
exits is reported and not restarted, so that you can watch the cluster fail over. The routine log lines of the start are
hidden, unless you give --verbose.

Node n listens for clients on the port of --listen plus n-1. Its peer port is %d higher and its HTTP port %d higher.
Its schema registry and HTTP proxy listen on 127.0.0.1: the first node's on ports 8081 and 8082, and each further node's 10
higher. They take free ports if those are in use, or if --listen has another port than 9092. The console may make changes.
Topics have up to three replicas. Data is kept in --data-dir and reused by the next run.
The trash is off; to try pawl topic undelete, first run pawl cluster config --set pawl.trash.retention.ms=1d.

--secure turns on TLS, SCRAM and ACLs. It generates certificates and two super users in DATA-DIR/security: admin, with
client.properties for pawl and Java clients, and kcat, which logs in by SASL/PLAIN, with kcat.conf for kcat -F.

--control starts a cluster for a test instead: in one process, on free loopback ports, and with temporary data. Once it is
ready, it prints its addresses and a token, with which pawl fault or any HTTP client can inject faults.`, peerPortOffset, httpPortOffset),
		Example: `  pawl dev
  pawl dev --secure
  pawl dev --nodes 5 --listen 127.0.0.1:19092 --data-dir /tmp/five
  pawl dev --chaos --seed 7
  pawl dev --control --json --watch-stdin
  pawl dev --set auto.create.topics.enable=false`,
		Args: cli.Positional(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			terminal.SurviveBrokenPipes()
			if watchStdin {
				cmd.SetContext(untilEOF(cmd.Context(), a.In))
			}
			if controlled {
				return runControlled(a, cmd, localcluster.Config{Nodes: count, Settings: set}, asJSON)
			}
			nodes, err := planNodes(count, listen, dataDir)
			if err != nil {
				return err
			}
			var reservations ports.Reservations
			defer reservations.Release()
			if err := enableServices(nodes, set, &reservations); err != nil {
				return err
			}
			self, err := os.Executable()
			if err != nil {
				return fmt.Errorf("locate the pawl executable: %w", err)
			}
			c := &cluster{program: self, nodes: nodes, settings: set, log: &prefixedLog{w: a.Err}, out: a.Out, json: asJSON, quorumTimeout: quorumTimeout}
			if name := profile.Default(a.Getenv); name != profile.None {
				c.profile = name
			}
			if secure {
				if c.security, err = secureNodes(nodes, dataDir); err != nil {
					return fmt.Errorf("--secure: %w", err)
				}
			}
			network := peerproxy.New()
			defer network.Close()
			if err := chaosFlags.attach(c, network); err != nil {
				return err
			}
			if err := checkClientPorts(nodes); err != nil {
				return err
			}
			if !verbose {
				c.log.quietUntil = time.Now().Add(quorumTimeout)
			}
			return c.run(cmd.Context())
		},
	}
	flags := cmd.Flags()
	flags.IntVar(&count, "nodes", 3, "number of nodes")
	flags.StringVar(&listen, "listen", "127.0.0.1:9092", "client listener of the first node, host:port")
	flags.StringVar(&dataDir, "data-dir", "./pawl-dev", "parent of the nodes' data directories")
	flags.StringArrayVar(&set, "set", nil, "set a server.properties key on every node, key=value; may be repeated")
	flags.BoolVar(&secure, "secure", false, "require TLS, SCRAM and ACLs, with generated credentials")
	flags.BoolVar(&asJSON, "json", false, "print the nodes' addresses as JSON")
	flags.BoolVar(&verbose, "verbose", false, "print the nodes' whole log from the start")
	flags.BoolVar(&controlled, "control", false, "run a temporary cluster on free ports, with an HTTP API that injects faults")
	flags.BoolVar(&watchStdin, "watch-stdin", false, "stop when standard input ends, as a pipe does when the parent process dies")
	chaosFlags.register(flags)
	return cmd
}

// untilEOF returns a context that also ends with stdin.
func untilEOF(parent context.Context, stdin io.Reader) context.Context {
	ctx, cancel := context.WithCancelCause(parent)
	go func() {
		io.Copy(io.Discard, stdin) // an error ends it too
		cancel(errors.New("standard input has ended; --watch-stdin needs a pipe that stays open"))
	}()
	return ctx
}

// cluster manages the processes of one `pawl dev`.
type cluster struct {
	program  string // path of the pawl executable
	nodes    []node
	settings []string // --set, passed to every node
	log      *prefixedLog
	out      io.Writer
	json     bool
	security *securityFiles // nil without --secure
	profile  string         // the user's default profile, or empty

	quorumTimeout time.Duration

	running           map[int]*process // by index in nodes
	announced         bool             // the addresses have been printed
	stopping          bool
	noQuorum, overdue <-chan time.Time // the ends of quorumTimeout and shutdownTimeout, or nil
	err               error            // what run returns
	chaos             chaos
}

// run starts the nodes and waits until all have exited. It is an error if they exit before
// ctx ends.
func (c *cluster) run(ctx context.Context) error {
	// A child gets its parent-death signal when the thread that started it exits, so that
	// thread must live as long as the program.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var watchers sync.WaitGroup
	defer watchers.Wait()
	c.running = map[int]*process{}
	ready, exited := make(chan int), make(chan processExit)
	launch := func(i int) {
		for _, s := range c.settings {
			if dir := journalDir(s, c.nodes, i); dir != "" {
				_ = os.Mkdir(dir, 0o750) // a node with data does not create it, and reports if it is missing
			}
		}
		// All nodes start together from this program, so they may migrate the data of an old release.
		p, err := startProcess(c.program, append(serveArgs(c.nodes, i, c.settings), "--upgrade"), i, c.log)
		if err != nil {
			c.stop(fmt.Errorf("node %d: %w", i+1, err))
			return
		}
		c.running[i] = p
		c.nodes[i].PID = p.cmd.Process.Pid
		watchers.Go(func() { p.watch(ready, exited) })
	}
	for i := 0; i < len(c.nodes) && !c.stopping; i++ {
		launch(i)
	}

	stopRequested := ctx.Done() // nil once it has fired
	// Keep going even with no node running if --chaos is about to restart one.
	for len(c.running) > 0 || c.chaos.willRestart() {
		select {
		case i := <-ready:
			c.running[i].ready = true
			c.announceIfReady()
		case exit := <-exited:
			c.handleExit(exit)
		case <-stopRequested:
			stopRequested = nil
			c.log.printf("stopping %d nodes", len(c.running))
			c.stop(nil)
		case <-c.noQuorum:
			if !c.announced && !c.stopping {
				c.stop(errors.New("a node exited during startup, and the others did not become ready without it; its error is in the log above"))
			}
		case <-c.overdue:
			c.killRemaining()
		case <-c.chaos.timer:
			c.chaos.timer = nil
		}
		// Inject or end a fault if one is due. Without --chaos this does nothing.
		c.chaos.advance(c, launch)
	}
	return c.err
}

// stop signals every node to shut down. err, if not nil, is the reason.
func (c *cluster) stop(err error) {
	c.stopping, c.overdue = true, time.After(shutdownTimeout)
	c.err = errors.Join(c.err, err)
	for _, p := range c.running {
		p.stop()
	}
}

// killRemaining kills the nodes that did not shut down in time.
func (c *cluster) killRemaining() {
	for i, p := range c.running {
		c.log.printf("node %d did not shut down in time; killing it", i+1)
		p.kill()
	}
}

// handleExit handles the exit of a node. An exit that --chaos caused is expected. Otherwise it fails the command
// if it is an unclean exit during shutdown, or if the last node exits before shutdown.
func (c *cluster) handleExit(exit processExit) {
	c.log.endQuietWithin(0)
	wasReady := c.running[exit.node].ready
	delete(c.running, exit.node)
	if c.chaos.causedExit(exit, c.stopping) {
		c.log.printf("chaos: node %d exited (%v)", exit.node+1, exit.reason())
		return
	}
	if c.stopping {
		c.err = errors.Join(c.err, exit.err)
		return
	}
	advice := "and will not be restarted;"
	if !wasReady {
		advice = "during startup; fix any error that it logged above, then"
	}
	c.log.printf("node %d exited (%v) %s start it with: %s", exit.node+1, exit.reason(), advice, c.commandLine(exit.node))
	if len(c.running) == 0 {
		c.err = errors.New("all nodes have exited; see the log above")
		return
	}
	c.noQuorum = time.After(c.quorumTimeout)
	c.announceIfReady() // it may have been the last one that was not ready
}

// secretKey matches the secret settings that the broker's table lacks, and some misspellings, on which a node exits.
var secretKey = regexp.MustCompile(`pas+w|passphrase|secret\b|jaas|keystore\.key`)

// commandLine returns the command that starts a node manually. It names the secrets of --set only in a comment.
func (c *cluster) commandLine(i int) string {
	var shown []string
	var comment string
	for _, s := range c.settings {
		key, _, _ := strings.Cut(s, "=")
		isSensitive := func(d *metadata.ConfigDef) bool { return d.Name == key && d.Sensitive }
		if secretKey.MatchString(key) || slices.ContainsFunc(metadata.BrokerConfigs(), isSensitive) {
			comment = cmp.Or(comment, " # add your secrets:") + " --set " + key + "=..."
		} else {
			shown = append(shown, s)
		}
	}
	return "pawl " + advice.Quote(serveArgs(c.nodes, i, shown)...) + comment
}

// announceIfReady prints the addresses once, when all running nodes are ready.
func (c *cluster) announceIfReady() {
	if c.announced || c.stopping || !c.allReady() {
		return
	}
	c.announced = true
	defer c.log.endQuietWithin(settleTime)
	if c.security != nil {
		var addrs []string
		for i := range c.running {
			addrs = append(addrs, c.nodes[i].Listen)
		}
		if err := c.security.awaitLogin(addrs); err != nil {
			c.log.printf("admin cannot log in (%v); the user is created only at feature level 5, in a cluster that never had one", err)
		}
	}
	if err := c.printAddresses(); err != nil {
		c.stop(err)
	}
	if c.profile != "" {
		c.log.printf("pawl's commands use profile %s; for this cluster: export PAWL_BROKERS=%s", c.profile, c.nodes[0].Listen)
	}
}

func (c *cluster) allReady() bool {
	for _, p := range c.running {
		if !p.ready {
			return false
		}
	}
	return true
}

func (c *cluster) printAddresses() error {
	// The log may go to the same terminal, and a table takes many writes.
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	summary := struct {
		Brokers  []string       `json:"brokers"`
		Nodes    []node         `json:"nodes"`
		Security *securityFiles `json:"security,omitempty"`
	}{Security: c.security}
	for i := range c.nodes {
		if c.running[i] != nil {
			summary.Brokers = append(summary.Brokers, c.nodes[i].Listen)
			summary.Nodes = append(summary.Nodes, c.nodes[i])
		}
	}
	if c.json {
		return json.NewEncoder(c.out).Encode(summary)
	}
	fmt.Fprintf(c.out, "ready: connect to %s\n", strings.Join(summary.Brokers, ","))
	scheme := "http"
	if c.security != nil {
		scheme = "https"
		c.security.printUsage(c.out)
	}
	url := func(addr string) string {
		if addr == "" {
			return "off"
		}
		return scheme + "://" + addr
	}
	w := tabwriter.NewWriter(c.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "NODE\tPID\tCLIENTS\tCONSOLE\tREGISTRY\tHTTP PROXY\tDATA")
	for _, n := range summary.Nodes {
		fmt.Fprintf(w, "%d\t%d\t%s\t%s/\t%s\t%s\t%s\n", n.ID, n.PID, n.Listen, url(n.HTTP), url(n.Registry), url(n.Proxy), n.DataDir)
	}
	return w.Flush()
}
