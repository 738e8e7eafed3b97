package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// This file turns client errors into messages that say where the failure happened and what to do.

// errNotServed means that a broker does not support an API, or the required version of it.
var errNotServed = errors.New("the request is not supported by the broker")

// explainBootstrap explains why no bootstrap broker could be used. It reports the most informative kind of
// failure, in the order of the constants below, and names only the brokers that failed in that way.
// diagnosis waits for the nodes' health reports, which may show that there is no active controller.
func (a *App) explainBootstrap(failures []seedFailure, diagnosis func() []NodeReport) error {
	const rejected, disconnected, silent, unreachable = 0, 1, 2, 3
	kind := func(f seedFailure) int {
		network, ok := errors.AsType[*net.OpError](f.err)
		switch {
		case isTimeout(f.err):
			return silent
		case ok && network.Op == "dial":
			return unreachable
		case isDisconnect(f.err):
			return disconnected
		}
		return rejected
	}
	first := slices.MinFunc(failures, func(x, y seedFailure) int { return kind(x) - kind(y) })
	where := strings.Join(slices.DeleteFunc(slices.Clone(a.brokers), func(addr string) bool {
		return !slices.ContainsFunc(failures, func(f seedFailure) bool { return f.addr == addr && kind(f) == kind(first) })
	}), ",")
	switch kind(first) {
	case silent:
		if err := explainNoController(first.err, diagnosis()); err != nil {
			return err
		}
		return a.noResponse(where, first.err)
	case unreachable:
		return noBroker(where, first.err)
	}
	return a.explainFirstContact(where, first.err)
}

// explainFirstContact is explainAt for the first request, where a disconnect suggests the wrong security
// protocol.
func (a *App) explainFirstContact(where string, err error) error {
	if isDisconnect(err) {
		return fmt.Errorf("%s closed the connection (%w): if it requires TLS or SASL, give matching settings with --command-config or -X", where, err)
	}
	return a.explainAt(where, err, "")
}

// explain says where an error happened and what to do about it. It returns nil for nil.
func (a *App) explain(err error, topic string) error {
	return a.explainAt(strings.Join(a.brokers, ","), err, topic)
}

// explainAt is explain for the cluster at the addresses in where. An error that is the fault of one broker
// names that broker instead. After a timeout it contacts the brokers, for up to diagnosisTime.
func (a *App) explainAt(where string, err error, topic string) error {
	var network *net.OpError
	var broker *kerr.Error
	// Look for the cause of a timeout: first a missing controller, according to the nodes' health reports,
	// then brokers that have not responded to the dialer's liveness probes.
	if isTimeout(err) || errors.Is(err, kerr.RequestTimedOut) || errors.Is(err, kgo.ErrRecordTimeout) {
		silent := a.dialer.Silent()
		if explained := explainNoController(err, a.diagnose(context.Background(), 0)()); explained != nil {
			return explained
		}
		if len(silent) > 0 {
			return fmt.Errorf("%s%w", prefix(topic), a.noResponse(strings.Join(silent, ","), err))
		}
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
	case errors.Is(err, kgo.ErrClientClosed), errors.Is(err, context.Canceled):
		return fmt.Errorf("interrupted: %w", err)
	case securityAdvice(err) != "":
		return fmt.Errorf("%s%w (brokers %s): %s", prefix(topic), err, where, securityAdvice(err))
	// errors.As sets network here, for the last case as well.
	case errors.As(err, &network) && network.Addr != nil && network.Op == "dial" && network.Timeout():
		return a.noResponse(network.Addr.String(), err)
	case isTimeout(err) && !timeoutElapsed(err):
		return fmt.Errorf("%sa request timed out (%w): %s", prefix(topic), err, timeoutAdvice)
	case isTimeout(err): // the broker may be healthy and waiting for another, so its address is left out
		return fmt.Errorf("%sthe command did not complete within %v (%w): %s", prefix(topic), a.timeout.Duration, context.DeadlineExceeded, timeoutAdvice)
	case errors.As(err, &broker):
		return fmt.Errorf("%sthe cluster at %s returned %w: %s", prefix(topic), where, err, advice(broker))
	case network != nil && network.Addr != nil && network.Op == "dial":
		return noBroker(network.Addr.String(), err)
	}
	return fmt.Errorf("%s%w (brokers %s)", prefix(topic), err, where)
}

const timeoutAdvice = "try again, give a longer --timeout, or look at pawl cluster health"

// timeoutElapsed reports whether err comes after the whole of --timeout. The dialer, franz-go and
// the broker each have shorter limits.
func timeoutElapsed(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, kgo.ErrRecordTimeout)
}

func (a *App) noResponse(where string, err error) error {
	if !timeoutElapsed(err) {
		return fmt.Errorf("no response from %s (%w): %s", where, err, timeoutAdvice)
	}
	return fmt.Errorf("no response from %s within %v (%w): %s", where, a.timeout.Duration, context.DeadlineExceeded, timeoutAdvice)
}

func noBroker(where string, err error) error {
	return fmt.Errorf("no broker at %s (%w): start one with pawl serve, or name one with --brokers or PAWL_BROKERS", where, err)
}

func isTimeout(err error) bool {
	network, ok := errors.AsType[*net.OpError](err)
	return errors.Is(err, context.DeadlineExceeded) || ok && network.Timeout()
}

// Unserved reports whether err says that a broker lacks an API, or the version of it that is needed.
// franz-go does not export its errors for these cases, so their text is matched.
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
