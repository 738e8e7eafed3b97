package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/backup"
	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/backend"
	"github.com/pawlbroker/pawl/internal/plural"
)

const (
	// storeTimeout bounds a request to the store, which may transfer a whole chunk.
	storeTimeout = 2 * time.Minute
	// interruptGrace is how long requests continue after an interrupt, to resume paused commits and save the progress.
	interruptGrace = 5 * time.Second

	progressInterval = 100 * time.Millisecond
)

// withStore calls f with an environment that has no cluster.
func (o *operation) withStore(ctx context.Context, f func(*backup.Env) error) error {
	client, err := backend.Open(o.url)
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()
	requestCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(interruptGrace, cancel) })
	defer stop()
	display := &display{app: o.app}
	defer o.app.Progress("")
	err = f(&backup.Env{
		Runtime: franz.NewRuntime(ctx), Store: store{requestCtx, client}, RetryFor: o.retryFor, BytesPerSecond: o.bytesPerSecond,
		Progress: display.progress, Warn: display.warn,
	})
	switch {
	case err != nil && ctx.Err() != nil:
		return errInterrupted
	case objstore.StoreFailed(err) || errors.Is(err, objstore.ErrCorrupt) || errors.Is(err, objstore.ErrNotFound):
		return fmt.Errorf("%s: %w", o.url, err)
	}
	return err
}

var errInterrupted = errors.New("interrupted; repeat the command to continue")

// withCluster calls f with an environment that is connected to the cluster.
func (o *operation) withCluster(ctx context.Context, f func(*backup.Env) error) error {
	return o.withStore(ctx, func(env *backup.Env) error {
		var result error
		// f does not use the context of WithClient, which ends after --timeout. Its error bypasses WithClient too,
		// whose advice is meant for short commands.
		err := o.app.WithClient(ctx, "", func(_ context.Context, client *kgo.Client) error {
			env.Cluster = franz.Transport{Context: env.Store.(store).ctx, Client: client, Timeout: o.timeout}
			result = f(env)
			return nil
		})
		if code, ok := errors.AsType[*kerr.Error](result); ok && strings.HasSuffix(code.Message, "_AUTHORIZATION_FAILED") {
			return fmt.Errorf("%w; the command needs %s (see docs/operations/backup.md)", result, o.permissions(code))
		}
		return errors.Join(err, result)
	})
}

// permissions returns what the command needs on the kind of resource that an authorization error is about.
func (o *operation) permissions(denied *kerr.Error) string {
	switch denied {
	case kerr.TopicAuthorizationFailed:
		return o.topicOperations + " on every topic"
	case kerr.GroupAuthorizationFailed:
		return o.groupOperations + " on every group"
	}
	return "Alter and AlterConfigs on the cluster"
}

// store gives each request a timeout.
type store struct {
	ctx    context.Context // ends interruptGrace after the command's
	client *backend.Client
}

func (s store) begin() (objstore.Store, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(s.ctx, storeTimeout)
	return s.client.WithContext(ctx), cancel
}

func (s store) Put(key string, body io.ReaderAt, size int64) error {
	bounded, cancel := s.begin()
	defer cancel()
	return bounded.Put(key, body, size)
}

func (s store) Get(key string, offset, maxBytes int64) ([]byte, error) {
	bounded, cancel := s.begin()
	defer cancel()
	return bounded.Get(key, offset, maxBytes)
}

func (s store) Delete(key string) error {
	bounded, cancel := s.begin()
	defer cancel()
	return bounded.Delete(key)
}

func (s store) List(prefix, token string) (objstore.Page, error) {
	bounded, cancel := s.begin()
	defer cancel()
	return bounded.List(prefix, token)
}

// display writes progress and warnings to standard error.
type display struct {
	app *cli.App

	mu      sync.Mutex
	shownAt time.Time
}

func (d *display) progress(p backup.Progress) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if p.Done > 0 && time.Since(d.shownAt) < progressInterval {
		return
	}
	d.shownAt = time.Now()
	text := p.Step
	if p.Total > 0 {
		text += fmt.Sprintf(": %.0f%%, %s", 100*float64(p.Done)/float64(p.Total), plural.Bytes(p.Bytes))
	}
	d.app.Progress(text)
}

func (d *display) warn(text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.app.Progress("")
	fmt.Fprintln(d.app.Err, "warning:", text)
}
