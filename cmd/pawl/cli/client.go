package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/dialer"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/terminal"
)

const (
	defaultBroker  = "127.0.0.1:9092"
	defaultTimeout = 10 * time.Second
)

// timeoutFlag knows whether it was given.
type timeoutFlag struct {
	time.Duration
	given bool
}

// ClientFlags gives a command, and those below it, the flags of a client.
func (a *App) ClientFlags(cmd *cobra.Command) {
	flags := cmd.PersistentFlags()
	flags.StringSliceVar(&a.brokers, "brokers", nil,
		"bootstrap brokers, host:port,... (default "+defaultBroker+", or PAWL_BROKERS)")
	flags.DurationVar(&a.timeout.Duration, "timeout", defaultTimeout, "how long to wait for a broker")
	flags.BoolVar(&a.json, "json", false, "print JSON")
	flags.StringArrayVarP(&a.properties, "property", "X", nil, "security property as key=value, such as sasl.username=alice; overrides --command-config")
	flags.StringVar(&a.configFile, "command-config", "", "Kafka client properties file with TLS and SASL settings (default PAWL_COMMAND_CONFIG)")
	cmd.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		a.timeout.given = cmd.Flags().Changed("timeout")
		if a.timeout.Duration <= 0 {
			return Usage("--timeout %v: want a positive duration such as 10s", a.timeout.Duration)
		}
		config, err := loadClientConfig(cmp.Or(a.configFile, a.Getenv("PAWL_COMMAND_CONFIG")), a.properties)
		a.config = config
		a.brokers, a.dialer = a.seeds(), dialer.New(a.timeout.Duration)
		return err
	}
}

// WithSeeds is WithClient with all bootstrap brokers as seeds and without the initial ping,
// which a broker that has no quorum to join does not answer.
func (a *App) WithSeeds(ctx context.Context, f func(context.Context, *kgo.Client) error) error {
	dial, err := a.dialOptions(false)
	if err != nil {
		return err
	}
	client, err := a.newClient(a.brokers, dial, healthClient())
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, a.timeout.Duration)
	defer cancel()
	return a.explainFirstContact(strings.Join(a.brokers, ","), f(ctx, client))
}

// WithAdmin runs f with a connection, and at most the timeout.
func (a *App) WithAdmin(ctx context.Context, topic string, f func(context.Context, *kadm.Client) error) error {
	return a.WithClient(ctx, topic, func(ctx context.Context, client *kgo.Client) error { return f(ctx, a.Admin(client)) })
}

// Admin is kadm's client, whose requests have a time limit of their own: a broker
// that cannot have them done in time says why before the client gives up.
func (a *App) Admin(client *kgo.Client) *kadm.Client {
	admin := kadm.NewClient(client)
	admin.SetTimeoutMillis(a.LimitMillis())
	return admin
}

// LimitMillis is the time limit of a request, three quarters of the timeout.
func (a *App) LimitMillis() int32 { return int32(max(a.timeout.Milliseconds()*3/4, 1)) }

// WithClient is WithAdmin for requests that kadm lacks.
func (a *App) WithClient(ctx context.Context, topic string, f func(context.Context, *kgo.Client) error) error {
	client, _, err := a.bootstrap(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, a.timeout.Duration)
	defer cancel()
	return a.explain(f(ctx, client), topic)
}

// WithController is WithClient for changes that the client sends to any broker. It first waits until
// the controller responds, because a broker does not repeat a request that it has forwarded to a hung one.
func (a *App) WithController(ctx context.Context, topic string, f func(context.Context, *kgo.Client) error) error {
	return a.WithClient(ctx, topic, func(ctx context.Context, client *kgo.Client) error {
		if err := awaitController(ctx, client); err != nil {
			return err
		}
		return f(ctx, client)
	})
}

// Watch runs f again and again, a while apart, until it says that it is done.
// Each time may take the timeout; ctx ends all.
func (a *App) Watch(ctx context.Context, topic string, f func(context.Context, *kadm.Client) (done bool, err error)) error {
	client, err := a.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	for pause := watchFirst; ; pause = min(2*pause, watchLast) {
		once, cancel := context.WithTimeout(ctx, a.timeout.Duration)
		done, err := f(once, a.Admin(client))
		cancel()
		if err != nil || done {
			return a.explain(err, topic)
		}
		select {
		case <-ctx.Done():
			return a.explain(ctx.Err(), topic)
		case <-time.After(pause):
		}
	}
}

// watchFirst and watchLast are how far apart Watch looks, at first and at last.
const (
	watchFirst = 50 * time.Millisecond
	watchLast  = time.Second
)

// Progress writes how far something is to a terminal, over what it wrote before;
// an empty text erases it. To anything else it writes nothing.
func (a *App) Progress(text string) {
	if terminal.Is(a.Err) {
		fmt.Fprintf(terminal.Raw(a.Err), "\r\033[K%s", terminal.Quote(text))
	}
}
