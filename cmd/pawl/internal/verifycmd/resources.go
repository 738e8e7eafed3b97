package verifycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/linearizability/history"
)

const namePrefix = "pawl-verify-"

// resources are the topics, groups and transactional ids of one run. Their names have a random part, so nothing
// else has them.
type resources struct {
	app *cli.App
	*options
	seeds         []string
	clientOptions []kgo.Opt

	topics, groups, transactionalIDs []string

	created []string // the topics that may exist
	used    bool     // the workloads have started, so the groups may exist
}

func (r *resources) addTopic(name string) (partitions []history.Partition) {
	r.topics = append(r.topics, name)
	for i := range r.partitions {
		partitions = append(partitions, history.Partition{Topic: name, Index: i})
	}
	return partitions
}

// isRejection reports whether the cluster has rejected a request for good.
func isRejection(err error) bool {
	code, ok := errors.AsType[*kerr.Error](err)
	return ok && !code.Retriable && code != kerr.ConcurrentTransactions || franz.IsUnsupported(err)
}

// namePermissions adds the ACLs that a run needs to an authorization error.
func namePermissions(err error) error {
	if code, ok := errors.AsType[*kerr.Error](err); !ok || !strings.HasSuffix(code.Message, "_AUTHORIZATION_FAILED") {
		return err
	}
	return fmt.Errorf("%w; for the prefix %s, a run needs Create, Read, Write and Delete on topics, Read and Delete on groups, "+
		"and Write on transactional ids", err, namePrefix)
}

// retry repeats step, each time with a new client, until it succeeds, is rejected, or --settle has passed.
func (r *resources) retry(ctx context.Context, step func(context.Context, *kgo.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, r.settle)
	defer cancel()
	return franz.Retry(ctx, func(err error) bool { return !isRejection(err) }, func() error {
		r.seeds = slices.Concat(r.seeds[1:], r.seeds[:1]) // the first may be hung
		client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(r.seeds...)}, r.clientOptions...)...)
		if err != nil {
			return err
		}
		defer client.Close()
		ctx, cancel := context.WithTimeout(ctx, r.timeout)
		defer cancel()
		return step(ctx, client)
	})
}

// connect makes every broker a seed, since a fault may take away the one that the user named. It does not retry:
// a cluster that is unreachable at first is more likely a mistake than a fault.
func (r *resources) connect(ctx context.Context) (err error) {
	if r.seeds, r.clientOptions, err = r.app.ClientOptions(); err != nil {
		return err
	}
	return r.app.WithAdmin(ctx, "", func(ctx context.Context, admin *kadm.Client) error {
		brokers, err := admin.ListBrokers(ctx)
		for _, b := range brokers {
			if addr := net.JoinHostPort(b.Host, fmt.Sprint(b.Port)); !slices.Contains(r.seeds, addr) {
				r.seeds = append(r.seeds, addr)
			}
		}
		r.replication = cmp.Or(r.replication, int16(min(len(brokers), 3)))
		return err
	})
}

// create creates the topics, and waits until their leaders and the coordinators respond.
func (r *resources) create(ctx context.Context) error {
	// An interrupt does not abandon a creation, which could then overtake the deletion.
	err := r.retry(ctx, func(ctx context.Context, client *kgo.Client) error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.timeout)
		defer cancel()
		return r.createTopics(ctx, client)
	})
	if err != nil {
		return fmt.Errorf("creating the topics: %w", err)
	}
	return r.retry(ctx, r.checkReady)
}

func (r *resources) createTopics(ctx context.Context, client *kgo.Client) error {
	responses, err := r.app.Admin(client).CreateTopics(ctx, r.partitions, r.replication, r.topicConfigs, r.topics...)
	for _, topic := range r.topics {
		resp := responses[topic]
		if errors.Is(resp.Err, kerr.TopicAlreadyExists) { // by an attempt whose response was lost
			resp.Err = nil
		}
		if !isRejection(resp.Err) && !slices.Contains(r.created, topic) {
			r.created = append(r.created, topic)
		}
		if code, ok := errors.AsType[*kerr.Error](resp.Err); ok {
			err = cmp.Or(err, kclient.BrokerError(code.Code, &resp.ErrMessage))
		}
	}
	return err
}

func (r *resources) checkReady(ctx context.Context, client *kgo.Client) error {
	var partitions []kclient.TopicPartition
	for _, topic := range r.topics {
		for i := range r.partitions {
			partitions = append(partitions, kclient.TopicPartition{Topic: topic, Partition: i})
		}
	}
	c := franz.New(ctx, client)
	if _, err := c.Offsets(partitions, kclient.OffsetQuery{Timestamp: kclient.Latest}); err != nil {
		return err
	}
	for _, group := range r.groups {
		if _, err := c.FindCoordinator(kclient.AnyNode, group); err != nil {
			return fmt.Errorf("group %s: %w", group, err)
		}
	}
	if err := r.initProducers(c); err != nil {
		return fmt.Errorf("%w: to run without transactions, give --workloads log,offsets", err)
	}
	return nil
}

// initProducers also aborts the open transactions.
func (r *resources) initProducers(c *kclient.Client) error {
	for _, id := range r.transactionalIDs {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID, req.TransactionTimeoutMillis = &id, 40_000 // that of the workload's producers
		resp, err := kclient.Send[*kmsg.InitProducerIDResponse](c, kclient.AnyNode, req)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			return fmt.Errorf("transactional id %s: %w", id, err)
		}
	}
	return nil
}

// remove deletes the topics and groups, even if ctx has ended. The topics go first, so that a late commit cannot
// bring a group back.
func (r *resources) remove(ctx context.Context) (err error) {
	ctx = context.WithoutCancel(ctx)
	deleteAll := func(kind string, names []string, deleteOne func(context.Context, *kgo.Client, string) error) {
		if len(names) == 0 {
			return
		}
		failure := r.retry(ctx, func(ctx context.Context, client *kgo.Client) (last error) {
			names = slices.DeleteFunc(names, func(name string) bool {
				err := deleteOne(ctx, client, name)
				if err == nil || errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.GroupIDNotFound) {
					return true
				}
				last = err
				return false
			})
			return last
		})
		if failure != nil {
			err = errors.Join(err, fmt.Errorf("could not delete the %s %s: %w", kind, strings.Join(names, ", "), failure))
		}
	}
	if r.used {
		// A transaction that this fails to abort times out.
		abortCtx, cancel := context.WithTimeout(ctx, r.timeout)
		defer cancel()
		_ = r.retry(abortCtx, func(ctx context.Context, client *kgo.Client) error { return r.initProducers(franz.New(ctx, client)) })
	}
	deleteAll("topics", r.created, func(ctx context.Context, client *kgo.Client, topic string) error {
		_, err := r.app.Admin(client).DeleteTopic(ctx, topic)
		return err
	})
	if r.used {
		deleteAll("groups", r.groups, func(ctx context.Context, client *kgo.Client, group string) error {
			resp, err := r.app.Admin(client).DeleteGroup(ctx, group)
			return cmp.Or(err, resp.Err)
		})
	}
	return err
}
