package operator

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/internal/testutil/longtest"
)

// line carries the responses of a distant site. Its connections share it evenly. It has no TCP windows or headers.
type line struct {
	bytesPerSecond int
	roundTrip      time.Duration
	resetAfter     int // bytes of one connection, unless it is 0
	to             *site

	mu     sync.Mutex
	freeAt time.Time
	bytes  int
}

func (l *line) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	far, err := l.to.host.Dial(ctx, network, addr)
	if err != nil || addr != l.to.addr(clientPort, 1) {
		return far, err
	}
	time.Sleep(l.roundTrip)
	client, near := l.to.host.Pipe(far.LocalAddr(), far.RemoteAddr())
	go func() {
		defer far.Close()
		_, _ = io.Copy(far, near)
	}()
	go func() {
		for total := 0; l.resetAfter == 0 || total < l.resetAfter; {
			packet := make([]byte, 8<<10)
			n, err := far.Read(packet)
			if err != nil {
				break
			}
			total += n
			time.Sleep(l.reserve(n))
			time.AfterFunc(l.roundTrip, func() { _, _ = near.Write(packet[:n]) })
		}
		time.Sleep(l.roundTrip + time.Millisecond)
		near.Close()
	}()
	return client, nil
}

// reserve returns the time until some more bytes have entered the line.
func (l *line) reserve(bytes int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bytes += bytes
	wait := max(time.Until(l.freeAt), 0) + time.Duration(bytes)*time.Second/time.Duration(l.bytesPerSecond)
	l.freeAt = time.Now().Add(wait)
	return wait
}

func (l *line) carried() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bytes
}

// overLine runs a test with one node that reaches its source over a line. The source has the topic "far".
func overLine(t *testing.T, l *line, partitions int, operate func(w *world, routes []kclient.Route)) {
	longtest.Skip(t)
	result := runWorld(t, sequence{}, nil, nil, func(w *world) {
		l.to = w.source().site
		w.site.voters, w.site.dirCount, w.site.settings, w.site.line = 1, 1, nil, l
		w.site.bootstrap()
		w.succeed(l.to, "topic create far --partitions %d --config cleanup.policy=compact", partitions)
		var routes []kclient.Route
		for i := range int32(partitions) {
			routes = append(routes, l.to.client().Routes(kclient.TopicPartition{Topic: "far", Partition: i})...)
		}
		operate(w, routes)
	})
	if result.property != "" {
		t.Errorf("%s: %s", result.property, result.text)
	}
}

// succeed runs a command that has to succeed, and returns how long it took.
func (w *world) succeed(s *site, format string, args ...any) time.Duration {
	j := w.spawn(s, command{line: fmt.Sprintf(format, args...)})
	if !j.wait(10 * time.Minute) {
		w.interrupt(j)
	}
	if j.status != 0 {
		w.fail(done, "pawl %s fails: %s", j.line, j.output())
	}
	return time.Since(j.started)
}

func (w *world) linkFar(flags ...string) {
	w.succeed(w.site, "link create old --from %s --topic far --skip schemas %s", w.linkSource.addr(clientPort, 1), strings.Join(flags, " "))
}

// fillFar writes batches of one record to each partition, and returns their size.
func (w *world) fillFar(routes []kclient.Route, batches, valueBytes int) int {
	writer := &producers{site: w.linkSource.site}
	for range batches {
		for _, r := range routes {
			must(writer.write(r, time.Now(), valueBytes))
		}
	}
	return len(routes) * batches * valueBytes
}

// awaitFar returns the time until the mirror's partitions end at an offset.
func (w *world) awaitFar(partitions int, end int64) time.Duration {
	began, c := time.Now(), w.site.client()
	for i := range int32(partitions) {
		for {
			listed, err := c.ListOffsets(c.Routes(kclient.TopicPartition{Topic: "far", Partition: i}), kclient.OffsetQuery{Timestamp: kclient.Latest})
			if err == nil && listed[0].Offset == end {
				break
			}
			if time.Since(began) > 5*time.Minute {
				w.fail(done, "the copy does not finish: %s", w.query(w.site, "link status old").output())
			}
			time.Sleep(250 * time.Millisecond)
		}
	}
	return time.Since(began)
}

func TestLinkOverASlowLine(t *testing.T) {
	const fiveMbit, roundTrip = 625_000, 200 * time.Millisecond
	for name, test := range map[string]struct {
		line                            *line
		partitions, batches, valueBytes int
		minPercent                      int // of the line
	}{
		"distant":           {&line{bytesPerSecond: fiveMbit, roundTrip: roundTrip}, 8, 300, 16_000, 80},
		"a batch in 50 s":   {&line{bytesPerSecond: 20_000, roundTrip: roundTrip}, 3, 1, 1_000_000, 0},
		"connections break": {&line{bytesPerSecond: fiveMbit, roundTrip: roundTrip, resetAfter: 300_000}, 8, 20, 16_000, 0},
	} {
		t.Run(name, func(t *testing.T) {
			overLine(t, test.line, test.partitions, func(w *world, routes []kclient.Route) {
				bytes := w.fillFar(routes, test.batches, test.valueBytes)
				w.linkFar()
				percent := func(d time.Duration) int {
					return int(100 * float64(bytes) / d.Seconds() / float64(test.line.bytesPerSecond))
				}
				copied := percent(w.awaitFar(test.partitions, int64(test.batches)))
				verified := percent(w.succeed(w.site, "link verify old"))
				t.Logf("the copy's records use %d %% of the line, and those of the verification %d %%", copied, verified)
				if copied < test.minPercent {
					t.Errorf("want at least %d %%", test.minPercent)
				}
				w.succeed(w.site, "link pause old")
				w.fillFar(routes, 1, 10)
				w.succeed(w.site, "link resume old")
				w.awaitFar(test.partitions, int64(test.batches+1))
				w.succeed(w.site, "link promote old --yes --timeout 5m")
			})
		})
	}
}

func TestComparisonsObeyTheRateAndReadLittle(t *testing.T) {
	const rate, partitions, batches = 100_000, 4, 50
	l := &line{bytesPerSecond: 1e9}
	overLine(t, l, partitions, func(w *world, routes []kclient.Route) {
		bytes := w.fillFar(routes, batches, 10_000)
		w.linkFar(fmt.Sprint("--rate ", rate))
		w.awaitFar(partitions, batches)
		if took, want := w.succeed(w.site, "link verify old"), time.Duration(bytes/rate-2)*time.Second; took < want {
			t.Errorf("verify took %v, want at least %v", took, want)
		}
		w.succeed(w.site, "link pause old")
		w.fillFar(routes, batches, 10_000)
		before := l.carried()
		w.succeed(w.site, "link resume old")
		w.awaitFar(partitions, 2*batches)
		if got := l.carried() - before; got > bytes*5/4 {
			t.Errorf("%d bytes crossed the line for a backlog of %d", got, bytes)
		}
	})
}

func TestBackupOfABusyStandbyFinishes(t *testing.T) {
	overLine(t, &line{bytesPerSecond: 1e9}, 24, func(w *world, routes []kclient.Route) {
		w.linkFar()
		writer := &producers{site: w.linkSource.site}
		w.live.Go(func() {
			for i := 0; !isClosed(w.stopLive); i++ {
				_ = writer.transact("streams", routes, []string{commit, abort}[i%2])
				time.Sleep(100 * time.Millisecond)
			}
		})
		time.Sleep(time.Second)
		// The rate keeps the backup waiting after its cut, like a distant store.
		w.succeed(w.site, "backup create --to file://%s/backups --rate 10000", w.dir)
		w.succeed(w.site, "backup verify --from file://%s/backups", w.dir)
	})
}
