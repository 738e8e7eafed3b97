//go:build containers && linux

package containers

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/internal/sys/process"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

type library string

const java, librdkafka, franzGo library = "java", "librdkafka", "franz-go"

type role string

const (
	produces   role = "produce" // writes the keys NAME-0, NAME-1 and so on
	subscribes role = "subscribe"
	commits    role = "commit" // subscribes, and commits only the partitions of each poll
	assigns    role = "assign"
	shares     role = "share"
)

// A habit is one healthy client. Its name is also its client id and its group.
type habit struct {
	name     string
	library  library
	role     role
	topic    string
	work     time.Duration // after each write, and each poll that returns records
	distant  bool          // for franz-go: its connections carry 20 Mbit/s
	settings []string      // for Java and librdkafka
	options  []kgo.Opt     // for franz-go
}

// startsAtEnd reports whether the consumer skips the records that were there before it.
func (h habit) startsAtEnd() bool { return h.topic == backlogTopic }

const writePause = 200 * time.Millisecond

// habits returns healthy clients that resemble a fault.
func habits() []habit {
	const jobTime = 2 * peerStall
	noAutoCommit := []string{"enable.auto.commit=false"}
	all := []habit{
		{name: "java-producer", library: java, role: produces, topic: liveTopic, work: writePause},
		{name: "console", library: java, role: subscribes, topic: backlogTopic, settings: noAutoCommit},
		{name: "commit-each", library: java, role: commits, topic: backlogTopic, settings: noAutoCommit},
		{name: "slow-member", library: java, role: subscribes, topic: liveTopic, work: 4 * time.Second, settings: []string{"group.protocol=consumer"}},
		{name: "batch-job", library: java, role: assigns, topic: archiveTopic, work: 3 * time.Second, settings: noAutoCommit},
		{name: "java-queue", library: java, role: shares, topic: liveTopic},
		{name: "java-worker", library: java, role: shares, topic: jobsTopic, work: jobTime},

		{name: "rdkafka-producer", library: librdkafka, role: produces, topic: liveTopic, work: writePause, settings: []string{"enable.idempotence=true"}},
		{name: "tail", library: librdkafka, role: subscribes, topic: backlogTopic},
		{name: "long-poll", library: librdkafka, role: assigns, topic: liveTopic, settings: []string{"fetch.wait.max.ms=6000", "fetch.min.bytes=1000000"}},
		{name: "replay", library: librdkafka, role: subscribes, topic: archiveTopic, work: time.Second},

		{name: "one-partition", library: franzGo, role: produces, topic: backlogTopic, work: writePause},
		{name: "franz-tail", library: franzGo, role: subscribes, topic: backlogTopic},
		{name: "never-commits", library: franzGo, role: subscribes, topic: liveTopic, options: []kgo.Opt{kgo.DisableAutoCommit()}},
		{name: "franz-queue", library: franzGo, role: shares, topic: liveTopic},
		{name: "distant-replay", library: franzGo, role: assigns, topic: archiveTopic, distant: true},
	}
	for i := range 6 { // so that the groups have different coordinators
		all = append(all, habit{name: fmt.Sprint("worker-", i), library: librdkafka, role: shares, topic: jobsTopic, work: jobTime})
	}
	return all
}

// startProgram runs the habits of Java or librdkafka. Each is an argument whose lines are the name, the role, the topic,
// the work in milliseconds and the settings. The program prints "NAME PARTITION OFFSET" for each delivery, and
// "NAME 0 NUMBER" for each acknowledged write. Any other line is a failure.
func (r *healthyRun) startProgram(lib library, command ...string) {
	for _, h := range habits() {
		if h.library == lib {
			fields := []string{h.name, string(h.role), h.topic, fmt.Sprint(h.work.Milliseconds())}
			command = append(command, strings.Join(slices.Concat(fields, r.settingsOf(h), h.settings), "\n"))
		}
	}
	cmd := exec.Command(command[0], command[1:]...)
	stdout, err := cmd.StdoutPipe()
	must(r.t, err)
	p, err := process.Start(cmd, r.t.TempDir()+"/log")
	must(r.t, err)
	context.AfterFunc(r.t.Context(), func() { p.Kill() })
	r.running.Go(func() {
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			var name string
			var at position
			if _, err := fmt.Sscan(lines.Text(), &name, &at.partition, &at.offset); err != nil {
				r.fail("%s", lines.Text())
			} else {
				r.ledger.add(name, at)
			}
		}
		r.fail("the clients of %s have exited:\n%s", lib, p.Tail(2000))
	})
}

func (r *healthyRun) settingsOf(h habit) []string {
	settings := []string{"bootstrap.servers=" + strings.Join(r.Addrs(), ","), "client.id=" + h.name}
	if h.role != produces {
		settings = append(settings, "group.id="+h.name)
		if h.role != shares && !h.startsAtEnd() {
			settings = append(settings, "auto.offset.reset=earliest")
		}
	}
	if r.tls == nil {
		return settings
	}
	settings = append(settings, "security.protocol=SASL_SSL", "sasl.mechanism=SCRAM-SHA-512")
	if h.library == librdkafka {
		return append(settings, "ssl.ca.location="+r.caFile, "sasl.username=admin", "sasl.password=secret")
	}
	return append(settings, "ssl.truststore.type=PEM", "ssl.truststore.location="+r.caFile,
		`sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="secret";`)
}

func (r *healthyRun) startFranz(h habit) {
	options := append(h.options, kgo.ClientID(h.name))
	switch h.role {
	case subscribes:
		options = append(options, kgo.ConsumeTopics(h.topic), kgo.ConsumerGroup(h.name))
	case shares:
		options = append(options, kgo.ConsumeTopics(h.topic), kgo.ShareGroup(h.name))
	case assigns:
		options = append(options, kgo.ConsumeTopics(h.topic))
	}
	if h.startsAtEnd() {
		options = append(options, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	}
	if h.distant {
		options = append(options, r.distantOptions()...)
	}
	client, ctx := r.Client(options...), r.t.Context()
	r.running.Go(func() {
		for i := int64(0); ctx.Err() == nil; i++ {
			if h.role == produces {
				record := &kgo.Record{Topic: h.topic, Key: fmt.Append(nil, h.name, "-", i)}
				r.check(h.name, client.ProduceSync(ctx, record).FirstErr())
				r.ledger.add(h.name, position{0, i})
			} else { // the client retries after errors, and the ledger shows their harm
				client.PollFetches(ctx).EachRecord(func(rec *kgo.Record) { r.ledger.add(h.name, position{rec.Partition, rec.Offset}) })
			}
			time.Sleep(h.work)
		}
	})
}

func (r *healthyRun) distantOptions() []kgo.Opt {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		socket, err := (&net.Dialer{Timeout: 10 * time.Second}).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		if r.tls == nil {
			return distantConn{socket}, nil
		}
		host, _, _ := net.SplitHostPort(addr)
		return tls.Client(distantConn{socket}, &tls.Config{RootCAs: r.tls.RootCAs, ServerName: host}), nil
	}
	return []kgo.Opt{kgo.DialTLSConfig(nil), kgo.Dialer(dial), kgo.RequestTimeoutOverhead(2 * time.Minute)}
}

// distantConn carries at most 20 Mbit/s in each direction.
type distantConn struct{ net.Conn }

const distantByteTime, distantStepBytes = 400 * time.Nanosecond, 128 << 10

func (c distantConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), distantStepBytes)])
	time.Sleep(time.Duration(n) * distantByteTime)
	return n, err
}

func (c distantConn) Write(p []byte) (written int, _ error) {
	for step := range slices.Chunk(p, distantStepBytes) {
		time.Sleep(time.Duration(len(step)) * distantByteTime)
		n, err := c.Conn.Write(step)
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// visit runs the clients that come, do one thing and leave.
func (r *healthyRun) visit() {
	ctx, cancel := context.WithTimeout(r.t.Context(), testcluster.Timeout)
	defer cancel()
	write := func(name string, count, valueBytes int, options ...kgo.Opt) {
		client := r.Client(options...)
		defer client.Close()
		var records []*kgo.Record
		for range count {
			records = append(records, &kgo.Record{Topic: scratchTopic, Value: make([]byte, valueBytes)})
		}
		r.check(name, client.ProduceSync(ctx, records...).FirstErr())
	}
	write("distant-producer", 3, 900_000, r.distantOptions()...)
	write("bulk-producer", 30, 900_000)
	write("no-acks", 100, 100, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	together(40, func(int) { write("fleet", 1, 100) })
}

// awaitFinishedGroup is a script that waits until a group has no lag. The group cannot commit in the second partition,
// whose records were deleted before it started.
func (r *healthyRun) awaitFinishedGroup() {
	const name = "finished"
	r.CreateTopic(name, 2)
	r.write(name, 2, 10, 1)
	deleted, err := kadm.NewClient(r.client).DeleteRecords(r.t.Context(), kadm.Offsets{name: {1: {Topic: name, Partition: 1, At: 10}}})
	must(r.t, errors.Join(err, deleted.Error()))
	client := r.Client(kgo.ConsumerGroup(name), kgo.ConsumeTopics(name))
	defer client.Close()
	ctx, cancel := context.WithTimeout(r.t.Context(), testcluster.Timeout)
	defer cancel()
	for read := 0; read < 10; {
		fetches := client.PollFetches(ctx)
		must(r.t, fetches.Err())
		read += fetches.NumRecords()
	}
	must(r.t, client.CommitUncommittedOffsets(ctx))
	testcluster.Await(r.t, func() error {
		var group struct {
			Lag          int64
			IsIncomplete bool `json:"lag_incomplete"`
		}
		out, err := r.Run("group", "describe", name, "--json")
		if err = errors.Join(err, json.Unmarshal([]byte(out), &group)); err == nil && (group.Lag != 0 || group.IsIncomplete) {
			err = fmt.Errorf("the group has not finished: %s", out)
		}
		return err
	})
}
