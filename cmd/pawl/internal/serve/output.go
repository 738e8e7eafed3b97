package serve

import (
	"io"
	"log/slog"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/logqueue"
)

const (
	logQueueBytes = 1 << 20
	// flushTimeout bounds the wait for a blocked pipe.
	flushTimeout = 3 * time.Second
)

// output is the log and the standard output of a broker. Neither blocks it.
type output struct {
	log            *slog.Logger
	stdout, stderr *logqueue.Queue
}

func newOutput(stdout, stderr io.Writer, format string) (o output, err error) {
	direct, err := newLogger(stderr, format)
	if err != nil {
		return o, err
	}
	report := func(dropped int64) {
		direct.Warn("log lines dropped because the output was blocked", slog.Int64("lines", dropped))
	}
	o.stderr = logqueue.New(stderr, logQueueBytes, report)
	o.stdout = logqueue.New(flushLogWriter{o.stderr, stdout}, logQueueBytes, report)
	o.log, err = newLogger(o.stderr, format)
	return o, err
}

func (o output) flush() {
	o.stderr.Flush(flushTimeout)
	o.stdout.Flush(flushTimeout)
}

// flushLogWriter is a writer that flushes the log before each write, so that "ready" appears after the log lines
// that name the listeners.
type flushLogWriter struct {
	log *logqueue.Queue
	out io.Writer
}

func (w flushLogWriter) Write(p []byte) (int, error) {
	w.log.Flush(flushTimeout)
	return w.out.Write(p)
}
