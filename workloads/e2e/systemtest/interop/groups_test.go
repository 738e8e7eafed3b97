//go:build interop

package interop

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const groupPartitions = 4

// shareOut has two members of a client's group share a topic's partitions, and one
// leave; the other must take over. Then the broker is killed, and a third member
// must go on at what was committed, which is everything that the first two got.
// Member is a program that is one, see the package's doc.
func shareOut(t *testing.T, member func(addr, topic, group string) command) {
	b := &broker{dir: t.TempDir(), addr: "127.0.0.1:0", flags: []string{
		"--set", "group.initial.rebalance.delay.ms=0", "--set", "group.consumer.heartbeat.interval.ms=1000"}}
	b.start(t)
	t.Cleanup(func() {
		b.stop(t)
		if t.Failed() {
			t.Logf("the broker said:\n%s", tail(b.logged("group=")))
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	const topic, group = "shared", "sharing"
	writer := franz(t, b.addr, kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression())) // kafkajs alone knows no codec but gzip
	admin := kadm.NewClient(writer)
	if _, err := admin.CreateTopic(ctx, groupPartitions, 1, nil, topic); err != nil {
		t.Fatal(err)
	}
	w := &watched{arrived: make(chan struct{}, 1)}
	// round writes a record to each partition and waits until each was got; it
	// returns by whom.
	var ends [groupPartitions]int64
	round := func() (by [groupPartitions]string) {
		t.Helper()
		for p := range int32(groupPartitions) {
			r := numbered(topic, int(ends[p]))
			r.Partition = p
			if err := writer.ProduceSync(ctx, r).FirstErr(); err != nil {
				t.Fatal(err)
			}
			ends[p]++
		}
		for p := range by {
			by[p] = w.await(ctx, t, p, ends[p]-1)
		}
		return by
	}

	one := w.join(t, "one", member(b.addr, topic, group))
	two := w.join(t, "two", member(b.addr, topic, group))
	for by := round(); ; by = round() {
		if shares := strings.Join(by[:], " "); strings.Count(shares, "one") == groupPartitions/2 && strings.Count(shares, "two") == groupPartitions/2 {
			break
		}
	}
	w.leave(t, two)
	for by := round(); ; by = round() {
		if by == [groupPartitions]string{"one", "one", "one", "one"} {
			break
		}
	}
	w.leave(t, one)

	committed := func() (at [groupPartitions]int64) {
		t.Helper()
		offsets, err := admin.FetchOffsets(ctx, group)
		if err != nil {
			t.Fatal(err)
		}
		for p := range at {
			o, _ := offsets.Lookup(topic, int32(p))
			at[p] = o.At
		}
		return at
	}
	if got := committed(); got != ends {
		t.Errorf("committed are %v, got was up to %v", got, ends)
	}
	b.Kill()
	b.start(t)
	if got := committed(); got != ends {
		t.Errorf("after a restart %v are committed, were %v", got, ends)
	}
	begin := ends
	three := w.join(t, "three", member(b.addr, topic, group))
	if by := round(); by != [groupPartitions]string{"three", "three", "three", "three"} {
		t.Errorf("got by %v, is left", by)
	}
	w.leave(t, three)
	w.mu.Lock()
	defer w.mu.Unlock()
	for p, from := range three.from {
		if from != begin[p] {
			t.Errorf("partition %d: it went on at %d, committed was %d", p, from, begin[p])
		}
	}
	t.Logf("shared out, taken over, and gone on with: %d records a partition", ends[0])
}

// watched is what members got.
type watched struct {
	arrived chan struct{}
	mu      sync.Mutex
	by      [groupPartitions]map[int64]string // the last who got an offset
	gone    []string                          // that ended and were not told to
}

// joined is a member's program that runs.
type joined struct {
	name    string
	cmd     *exec.Cmd
	stdin   io.Closer
	ended   chan struct{}
	leaving bool
	from    map[int]int64 // the first offset of each partition that it got
	// Its stderr, and the lines of its stdout that are not records. Read them after cmd.Wait.
	stderr, stdout strings.Builder
}

// join runs a member.
func (w *watched) join(t *testing.T, name string, c command) *joined {
	t.Helper()
	m := &joined{name: name, cmd: exec.Command(c.args[0], c.args[1:]...), ended: make(chan struct{}), from: make(map[int]int64)}
	m.cmd.Dir, m.cmd.Env, m.cmd.Stderr = c.dir, append(os.Environ(), c.env...), &m.stderr
	var err error
	if m.stdin, err = m.cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	out, err := m.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := m.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(m.ended)
		for s := bufio.NewScanner(out); s.Scan(); {
			var (
				p      int
				offset int64
			)
			if n, _ := fmt.Sscanf(s.Text(), "got %d %d", &p, &offset); n != 2 || p < 0 || p >= groupPartitions {
				fmt.Fprintln(&m.stdout, s.Text())
				continue
			}
			w.got(m, p, offset)
		}
		w.mu.Lock()
		if !m.leaving {
			w.gone = append(w.gone, name)
		}
		w.mu.Unlock()
		w.tell()
	}()
	t.Cleanup(func() {
		m.cmd.Process.Kill()
		<-m.ended
		m.cmd.Wait()
		if t.Failed() {
			t.Logf("member %s said:\n%s%s", name, tail(m.stdout.String()), tail(m.stderr.String()))
		}
	})
	return m
}

func (w *watched) got(m *joined, p int, offset int64) {
	w.mu.Lock()
	if w.by[p] == nil {
		w.by[p] = make(map[int64]string)
	}
	w.by[p][offset] = m.name
	if _, ok := m.from[p]; !ok {
		m.from[p] = offset
	}
	w.mu.Unlock()
	w.tell()
}

func (w *watched) tell() {
	select {
	case w.arrived <- struct{}{}:
	default:
	}
}

// await waits until a record was got, and returns by whom.
func (w *watched) await(ctx context.Context, t *testing.T, p int, offset int64) (by string) {
	t.Helper()
	for {
		w.mu.Lock()
		by, gone := w.by[p][offset], w.gone
		w.mu.Unlock()
		if by != "" {
			return by
		}
		if len(gone) > 0 {
			t.Fatalf("member %s ended", gone[0])
		}
		select {
		case <-w.arrived:
		case <-ctx.Done():
			t.Fatalf("nobody gets offset %d of partition %d", offset, p)
		}
	}
}

// leave has a member leave, and waits until it has.
func (w *watched) leave(t *testing.T, m *joined) {
	t.Helper()
	w.mu.Lock()
	m.leaving = true
	w.mu.Unlock()
	m.stdin.Close()
	late := time.AfterFunc(patience, func() { m.cmd.Process.Kill() })
	defer late.Stop()
	<-m.ended
	if err := m.cmd.Wait(); err != nil {
		t.Fatalf("member %s: %v", m.name, err)
	}
}

// TestKcatGroup: kcat leaves when its stdin, of which a shell keeps watch, ends.
func TestKcatGroup(t *testing.T) {
	needKcat(t)
	for _, strategy := range []string{"range", "roundrobin", "cooperative-sticky"} {
		t.Run(strategy, func(t *testing.T) {
			shareOut(t, func(addr, topic, group string) command {
				return command{args: []string{"sh", "-c", `exec 3<&0; kcat "$@" </dev/null & member=$!; cat <&3 >/dev/null; kill -TERM $member; wait $member`, "kcat",
					"-b", addr, "-G", group, "-u", "-f", `got %p %o\n`, "-X", "auto.offset.reset=earliest", "-X", "auto.commit.interval.ms=100",
					"-X", "partition.assignment.strategy=" + strategy, "-X", "heartbeat.interval.ms=500", topic}}
			})
		})
	}
}
