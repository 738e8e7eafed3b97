package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/server/admin"
	"github.com/pawlbroker/pawl/broker/server/config"
	"github.com/pawlbroker/pawl/broker/server/config/brokerconfig"
	"github.com/pawlbroker/pawl/broker/server/standalone"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/memnet"
)

// commonSettings shorten the periods of background work, so that a sequence takes about a virtual minute.
var commonSettings = strings.Fields(`remote.log.storage.system.enable=true remote.log.manager.task.interval.ms=500
	log.retention.check.interval.ms=1000 log.cleaner.backoff.ms=1000 pawl.monitor.interval.ms=1000 pawl.recovery.wait.ms=10000
	broker.heartbeat.interval.ms=250 group.initial.rebalance.delay.ms=0 offsets.topic.num.partitions=1
	transaction.state.log.num.partitions=1 share.coordinator.state.topic.num.partitions=1 pawl.history.max.bytes=1048576`)

// A node's port is its site's base, plus one of these, plus its id. No real service is assigned those ports.
const clientPort, peerPort, userPort, httpPort, registryPort = 0, 10, 20, 30, 40

// site is one cluster. Its network is in memory, and its directories and object store are real.
type site struct {
	host     *memnet.Host
	dir      string
	basePort int
	voters   int
	dirCount int      // data directories of each node
	settings []string // of every node
	nodes    []*node  // by id - 1; the set never changes
	log      io.Writer
	line     *line // to other sites, unless they are next to this one

	mu   sync.Mutex
	idle map[string][]net.Conn // connections of Request, by address
}

type node struct {
	id       int32
	settings []string // its own defaults
	member   bool     // it has been started, and the operator has not retired it
	lost     bool     // its machine is gone for good
	broker   *standalone.Broker
	servers  *admin.Servers
}

func newSite(host *memnet.Host, dir string, basePort, voters, spares int, log io.Writer) *site {
	s := &site{host: host, dir: dir, basePort: basePort, voters: voters, dirCount: 1, log: log, idle: map[string][]net.Conn{}}
	for i := range voters + spares {
		s.nodes = append(s.nodes, &node{id: int32(i + 1)})
	}
	must(os.MkdirAll(s.storeDir(), 0o755))
	s.mountStore()
	return s
}

// mountStore gives each node a link to the store, so that it can lose the store alone.
func (s *site) mountStore() {
	for _, n := range s.nodes {
		must(os.RemoveAll(s.mountPoint(n.id)))
		must(os.Symlink(s.storeDir(), s.mountPoint(n.id)))
	}
}

func (s *site) hasStore(id int32) bool {
	_, err := os.Readlink(s.mountPoint(id))
	return err == nil
}

func (s *site) mountPoint(id int32) string { return fmt.Sprint(s.storeDir(), id) }

func (s *site) addr(port int, id int32) string {
	return fmt.Sprint("127.0.0.1:", s.basePort+port+int(id))
}
func (s *site) storeDir() string        { return filepath.Join(s.dir, "store") }
func (s *site) nodeDir(id int32) string { return filepath.Join(s.dir, "nodes", fmt.Sprint(id)) }

func (s *site) dataDirs(id int32) (dirs []string) {
	for i := range s.dirCount {
		dirs = append(dirs, filepath.Join(s.nodeDir(id), fmt.Sprint("disk", i+1)))
	}
	return dirs
}

// addrs returns one listener of each node that serves, or of the first node if none does.
func (s *site) addrs(port int) (addrs []string) {
	for _, id := range s.serving() {
		addrs = append(addrs, s.addr(port, id))
	}
	if len(addrs) == 0 {
		return []string{s.addr(port, 1)}
	}
	return addrs
}

// serving returns the nodes that run and have finished starting. Any goroutine may call it.
func (s *site) serving() (ids []int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range s.nodes {
		if n.broker != nil && isClosed(n.broker.Ready()) && !isClosed(n.broker.Done()) {
			ids = append(ids, n.id)
		}
	}
	return ids
}

func (s *site) selectNodes(keep func(*node) bool) []*node {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return !keep(n) })
}

func (s *site) running() []*node { return s.selectNodes(func(n *node) bool { return n.broker != nil }) }
func (s *site) spares() []*node {
	return s.selectNodes(func(n *node) bool { return !n.member && !n.lost })
}
func (s *site) stopped() []*node {
	return s.selectNodes(func(n *node) bool { return n.member && n.broker == nil })
}

// start does what pawl serve does, on the network in memory.
func (s *site) start(n *node) error {
	var voters []string
	for _, v := range s.nodes[:s.voters] {
		voters = append(voters, fmt.Sprintf("%d@%s", v.id, s.addr(peerPort, v.id)))
	}
	listeners := "listeners=PLAINTEXT://" + s.addr(clientPort, n.id)
	if slices.Contains(s.settings, securedSettings[0]) {
		listeners += ",SASL_PLAINTEXT://" + s.addr(userPort, n.id)
	}
	var loader config.Flags
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	loader.Register(flags)
	for _, setting := range slices.Concat(commonSettings, s.settings, n.settings, []string{listeners,
		fmt.Sprint("node.id=", n.id), "pawl.peer.listen=" + s.addr(peerPort, n.id), "controller.quorum.voters=" + strings.Join(voters, ","),
		"log.dirs=" + strings.Join(s.dataDirs(n.id), ","), "pawl.remote.url=file://" + s.mountPoint(n.id),
	}) {
		must(flags.Set("set", setting))
	}
	loaded, err := loader.Load(nil)
	must(err)
	cfg, err := brokerconfig.From(loaded)
	must(err)
	cfg.Machine = &standalone.Machine{Listen: s.host.Listen, Dial: s.host.Dial}
	if s.line != nil {
		cfg.Machine.Dial = s.line.dial
	}
	cfg.Readers = 2
	cfg.Storage.JournalFileBytes, cfg.Storage.JournalGrowBytes = 1<<18, 0
	log := slog.New(slog.DiscardHandler)
	if s.log != nil {
		log = slog.New(slog.NewTextHandler(s.log, nil)).With("at", s.addr(clientPort, n.id))
	}
	b, err := standalone.Start(cfg, log)
	if err != nil {
		return err
	}
	addresses := admin.Addresses{HTTP: s.addr(httpPort, n.id), Registry: s.addr(registryPort, n.id)}
	if slices.Contains(n.settings, controllerRole) {
		addresses.Registry = ""
	}
	n.servers, err = admin.Start(b, addresses, loaded.HTTPServer, log)
	must(err)
	s.mu.Lock()
	defer s.mu.Unlock()
	n.broker, n.member = b, true
	return nil
}

// stop ends a node like SIGTERM or like SIGKILL, and returns the error with which it has ended.
func (s *site) stop(n *node, graceful bool) error {
	b := n.broker
	if b == nil {
		return nil
	}
	if graceful {
		b.Shutdown()
	} else if !isClosed(b.Done()) {
		const kill = true
		b.Pause()(kill)
	}
	err := b.Wait()
	n.servers.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	n.broker = nil
	return err
}

// freeze suspends a node like SIGSTOP. It does not count as running until resume.
func (s *site) freeze(n *node) (resume func()) {
	b := n.broker
	release := b.Pause()
	s.mu.Lock()
	defer s.mu.Unlock()
	n.broker = nil
	return func() {
		const kill = false
		release(kill)
		s.mu.Lock()
		defer s.mu.Unlock()
		n.broker = b
	}
}

// reap notices the nodes that have stopped by themselves, and restarts those that ask for it, as pawl serve does.
func (s *site) reap() (exits []error) {
	for _, n := range s.running() {
		if isClosed(n.broker.Done()) {
			err := s.stop(n, false)
			if errors.Is(err, broker.ErrRestart) {
				err = s.start(n)
			}
			exits = append(exits, fmt.Errorf("node %d has exited: %w", n.id, err))
		}
	}
	return exits
}

// bootstrap starts the voters, and waits until they serve.
func (s *site) bootstrap() {
	for _, n := range s.nodes[:s.voters] {
		must(s.start(n))
	}
	for deadline := time.Now().Add(time.Minute); len(s.serving()) < s.voters; time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			panic("a new cluster does not start")
		}
	}
}

func (s *site) killAll() {
	for _, n := range s.nodes {
		s.stop(n, false)
	}
}

// dial is the network of the commands. Each request takes a moment, so that commands overlap and can be interrupted.
func (s *site) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	c, err := s.host.Dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return slowConn{c}, nil
}

type slowConn struct{ net.Conn }

func (c slowConn) Write(p []byte) (int, error) {
	time.Sleep(time.Millisecond)
	return c.Conn.Write(p)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// must is for errors of the test itself.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
