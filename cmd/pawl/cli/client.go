package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	defaultBroker  = "127.0.0.1:9092"
	defaultTimeout = 10 * time.Second
)

// errNotServed says that a broker lacks an API, or the version it would take.
var errNotServed = errors.New("the request is not supported by the broker")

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
		a.brokers = a.seeds()
		return err
	}
}

func (a *App) seeds() []string {
	if len(a.brokers) > 0 {
		return a.brokers
	}
	if list := a.Getenv("PAWL_BROKERS"); list != "" {
		return strings.Split(list, ",")
	}
	if servers := a.config.bootstrapServers(); len(servers) > 0 {
		return servers
	}
	return []string{defaultBroker}
}

func (a *App) newClient(extra ...kgo.Opt) (*kgo.Client, error) {
	security, err := a.config.options()
	if err != nil {
		return nil, err
	}
	opts := append([]kgo.Opt{
		kgo.SeedBrokers(a.brokers...),
		kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.DialTimeout(a.timeout.Duration),
		kgo.RetryTimeout(a.timeout.Duration),
	}, security...)
	client, err := kgo.NewClient(append(opts, extra...)...)
	if err != nil {
		return nil, Usage("%v", err)
	}
	return client, nil
}

// connect returns a client that has reached a broker.
func (a *App) connect(ctx context.Context, extra ...kgo.Opt) (*kgo.Client, error) {
	client, err := a.newClient(extra...)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, a.timeout.Duration)
	defer cancel()
	if err := client.Ping(ctx); err != nil {
		client.Close()
		return nil, a.explainFirstContact(err)
	}
	return client, nil
}

func (a *App) explainFirstContact(err error) error {
	if err != nil && isDisconnect(err) {
		return fmt.Errorf("%s closed the connection (%w): if it requires TLS or SASL, give matching settings with --command-config or -X", strings.Join(a.brokers, ","), err)
	}
	return a.explain(err, "")
}

// WithSeeds is WithClient without the initial ping, which waits for a hung seed and for one
// that has no quorum to join.
func (a *App) WithSeeds(ctx context.Context, f func(context.Context, *kgo.Client) error) error {
	client, err := a.newClient(healthClient())
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, a.timeout.Duration)
	defer cancel()
	return a.explainFirstContact(f(ctx, client))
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
	client, err := a.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, a.timeout.Duration)
	defer cancel()
	return a.explain(f(ctx, client), topic)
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
	if isTerminal(a.Err) {
		fmt.Fprintf(a.Err, "\r\033[K%s", text)
	}
}

// explain says where an error happened and what to do about it.
func (a *App) explain(err error, topic string) error {
	where := strings.Join(a.brokers, ",")
	var dial *net.OpError
	var broker *kerr.Error
	if explained := a.explainTimeout(err); explained != nil {
		return explained
	}
	switch {
	case err == nil || errors.As(err, &usageError{}):
		return err
	case errors.Is(err, kerr.UnknownTopicID):
		return fmt.Errorf("topic %s: deleted, and possibly re-created, during the command: see pawl topic describe %s", topic, topic)
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return fmt.Errorf("topic %s: unknown to the brokers at %s: create it with: pawl topic create %s", topic, where, topic)
	case errors.Is(err, kerr.TopicAlreadyExists):
		return fmt.Errorf("topic %s: already exists at %s: see it with: pawl topic describe %s", topic, where, topic)
	case Unserved(err):
		return fmt.Errorf("%s%w at %s: upgrade the broker", prefix(topic), errNotServed, where)
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("no response from %s within %v (%w): try again, or give a longer --timeout", where, a.timeout.Duration, err)
	case errors.Is(err, kgo.ErrClientClosed), errors.Is(err, context.Canceled):
		return fmt.Errorf("interrupted: %w", err)
	case securityAdvice(err) != "":
		return fmt.Errorf("%s%w (brokers %s): %s", prefix(topic), err, where, securityAdvice(err))
	case errors.As(err, &broker):
		return fmt.Errorf("%sthe broker at %s returned %w: %s", prefix(topic), where, err, advice(broker))
	case errors.As(err, &dial) && dial.Op != "dial" && dial.Timeout():
		return fmt.Errorf("no response from %s (%w): try again, give a longer --timeout, or look at pawl cluster health", where, err)
	case errors.As(err, &dial), strings.Contains(err.Error(), "dial"):
		return fmt.Errorf("no broker at %s (%w): start one with pawl serve, or name one with --brokers or PAWL_BROKERS", where, err)
	}
	return fmt.Errorf("%s%w (brokers %s)", prefix(topic), err, where)
}

// Unserved reports whether err says that a broker lacks an API, or the version of
// it that is needed.
func Unserved(err error) bool {
	return err != nil && (errors.Is(err, kerr.UnsupportedVersion) || strings.Contains(err.Error(), "request key is unknown") ||
		strings.Contains(err.Error(), "broker is too old"))
}

func prefix(topic string) string {
	if topic == "" {
		return ""
	}
	return "topic " + topic + ": "
}

func advice(err *kerr.Error) string {
	if err == kerr.KafkaStorageError || err == kerr.LeaderNotAvailable || err == kerr.NotEnoughReplicas {
		return "pawl cluster health names the cause and the next step"
	}
	if err.Retriable {
		return "try again"
	}
	return "the error is not retriable"
}
