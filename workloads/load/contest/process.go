package contest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/internal/sys/ports"
	"github.com/pawlbroker/pawl/internal/sys/process"
	"github.com/pawlbroker/pawl/internal/sys/procstat"
	"github.com/pawlbroker/pawl/workloads/load"
)

// System is a broker, or a cluster of them, that can be started from the command
// line.
type System struct {
	Name  string
	Nodes int // number of processes; 0 means 1
	// Command returns the command line of process i. places has an element for each process.
	Command func(places []Place, i int) []string
	Env     []string // added to the environment of this process
}

// Place holds the directory and the addresses (host:port) of one process of a system.
type Place struct {
	Dir    string // an empty directory for its data
	Listen string // for clients
	Peers  string // for other processes of the system
	Web    string // for /metrics
}

// stopTimeout is how long a process may take to end before it is killed.
const stopTimeout = 10 * time.Second

// Process is a running System, which has one operating system process per node.
type Process struct {
	Addr    string // host:port for clients, of the first node
	started time.Time
	nodes   []*node
	stop    context.CancelFunc
}

// node is one process of a system.
type node struct {
	Place
	process    *process.Process
	lastOutput string // the last line of the log, saved by Stop before it truncates the log
}

func (n *node) logPath() string { return n.Dir + ".log" }

// Start runs a system on free ports of 127.0.0.1, in empty directories below
// base. The processes are stopped when ctx ends.
func (s System) Start(ctx context.Context, base string) (*Process, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("start %s: %w", s.Name, err)
	}
	n := max(s.Nodes, 1)
	var reservations ports.Reservations
	addrs, err := reservations.ReserveAddresses(3 * n)
	if err != nil {
		reservations.Release()
		return nil, err
	}
	places := make([]Place, n)
	for i := range places {
		dir, err := os.MkdirTemp(base, "pawl-bench-")
		if err != nil {
			reservations.Release()
			return nil, err
		}
		places[i] = Place{Dir: filepath.Clean(dir), Listen: addrs[3*i], Peers: addrs[3*i+1], Web: addrs[3*i+2]}
	}
	ctx, stop := context.WithCancel(ctx)
	context.AfterFunc(ctx, reservations.Release)
	p := &Process{Addr: places[0].Listen, stop: stop, started: time.Now()}
	for i, place := range places {
		args := s.Command(places, i)
		cmd := exec.Command(args[0], args[1:]...)
		node := &node{Place: place}
		cmd.Env = append(os.Environ(), s.Env...)
		if node.process, err = process.Start(cmd, node.logPath()); err != nil {
			return nil, errors.Join(fmt.Errorf("start %s: %w", s.Name, err), p.Stop())
		}
		context.AfterFunc(ctx, func() { node.process.Stop(stopTimeout) })
		p.nodes = append(p.nodes, node)
	}
	return p, nil
}

// Stop ends the processes, waits for them, and truncates their files. Removing the files would slow
// down the next run: for each new file, ext4 scans past every inode that was freed in the last
// minutes.
func (p *Process) Stop() error {
	p.stop()
	var errs []error
	for _, n := range p.nodes {
		// ExitCode waits for the exit. It returns -1 if a signal ended the process, which is expected here.
		if n.process.ExitCode() != -1 {
			errs = append(errs, n.process.Wait())
		}
		if log := strings.TrimSpace(n.process.Tail(4000)); log != "" {
			n.lastOutput = log[strings.LastIndexByte(log, '\n')+1:]
		}
	}
	for _, n := range p.nodes {
		errs = append(errs, truncateFiles(n.Dir), os.Truncate(n.logPath(), 0))
	}
	return errors.Join(errs...)
}

// truncateFiles truncates every file below dir to zero bytes.
func truncateFiles(dir string) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		return os.Truncate(path, 0)
	})
}

// withLastOutput adds the last line of each log to an error. Stop must have returned.
func (p *Process) withLastOutput(err error) error {
	for _, n := range p.nodes {
		err = fmt.Errorf("%w (last output: %s)", err, n.lastOutput)
	}
	return err
}

// awaitReady waits until all nodes have joined the cluster and accept connections.
func (p *Process) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	return load.AwaitBrokers(ctx, p.Addr, len(p.nodes))
}

// sumOverNodes adds up a measurement over all nodes.
func sumOverNodes[T int64 | float64 | time.Duration](p *Process, measure func(*node) (T, error)) (total T, err error) {
	for _, n := range p.nodes {
		value, err := measure(n)
		if err != nil {
			return 0, err
		}
		total += value
	}
	return total, nil
}

// cpuTime returns the CPU time of all nodes.
func (p *Process) cpuTime() (time.Duration, error) {
	return sumOverNodes(p, func(n *node) (time.Duration, error) { return procstat.CPU(n.process.PID()) })
}

// memoryBytes sums a field of /proc/PID/status over all nodes, in bytes: VmRSS for resident memory, or
// VmHWM for its peak.
func (p *Process) memoryBytes(field string) (int64, error) {
	return sumOverNodes(p, func(n *node) (int64, error) { return procstat.MemoryBytes(n.process.PID(), field) })
}

// syncCount returns the number of file syncs of all nodes, from their metrics.
func (p *Process) syncCount(ctx context.Context) (float64, error) {
	return sumOverNodes(p, func(n *node) (float64, error) { return n.syncCount(ctx) })
}

func (n *node) syncCount(ctx context.Context) (float64, error) {
	const name = "pawl_storage_syncs_total"
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.Web+"/metrics", nil)
	if err != nil {
		return 0, err
	}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	for lines.Scan() {
		if value, ok := strings.CutPrefix(lines.Text(), name+" "); ok {
			return strconv.ParseFloat(strings.TrimSpace(value), 64)
		}
	}
	return 0, fmt.Errorf("no %s in the metrics", name)
}
