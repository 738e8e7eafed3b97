package faults

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/compare"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/relay"
)

// NeverProduced is in the explanation of a record that the application may have dropped on purpose.
const NeverProduced = "No Produce carried it."

// NeverStored takes the place of NeverProduced if the output is a sink.
const NeverStored = "Its offset was committed, but it is not in the sink."

// Processed returns a function that reports whether the application is past a record of the input: all groups of
// its topic have committed it or, if no process has joined a group, it was fetched.
func (in *Injector) Processed() (func(*kgo.Record) bool, error) {
	committed := map[string][]map[int32]int64{} // by topic, the offsets of each group
	for _, s := range in.Relay.Subscriptions() {
		var offsets map[int32]int64
		if err := in.Cluster.Await(maxDelay, func() (err error) {
			offsets, err = in.Cluster.Committed(s.Group, s.Share, s.Topic)
			return err
		}); err != nil {
			return nil, err
		}
		committed[s.Topic] = append(committed[s.Topic], offsets)
	}
	hasGroup := slices.ContainsFunc(in.Relay.Clients(), func(c *relay.Client) bool {
		joined, _ := c.GroupState()
		return joined
	})
	return func(r *kgo.Record) bool {
		if groups := committed[r.Topic]; len(groups) > 0 {
			return !slices.ContainsFunc(groups, func(offsets map[int32]int64) bool { return offsets[r.Partition] <= r.Offset })
		}
		return r.Topic == "" || !hasGroup && r.Offset < in.Relay.Fetched(relay.Partition{Topic: r.Topic, Index: r.Partition})
	}, nil
}

// diagnose names the setting or the mistake that the trace of a problem points to, or returns "".
func (in *Injector) diagnose(p compare.Problem, trace []relay.Request) string {
	find := func(match func(*relay.Request) bool) *relay.Request {
		for i := range trace {
			if match(&trace[i]) {
				return &trace[i]
			}
		}
		return nil
	}
	commit, fetch := find(hasCommitted), find(func(r *relay.Request) bool { return r.Kind == relay.Fetch })
	if p.Kind == compare.Lost && commit != nil { // the other processes left the record to be processed again
		trace = slices.DeleteFunc(slices.Clone(trace), func(r relay.Request) bool { return r.Client != commit.Client })
	}
	produce := find(isProduce)
	switch {
	case p.Kind == compare.Unprocessed:
		return "It is not lost: the application has stopped short of it. Look for a consumer that has stalled, or that does not commit."
	case p.Kind == compare.Unexpected:
		return ""
	case p.Kind == compare.Duplicated && p.Topics.IsSink && produce == nil:
		return "A record can be delivered again. Make the write idempotent, for example with a unique key, or store the offsets in the same database transaction."
	case p.Kind == compare.Reordered && produce != nil && !produce.Producer.Idempotent:
		return "The producer is not idempotent, so a retry can overtake. Set enable.idempotence=true."
	case p.Kind == compare.Duplicated && produce != nil && !produce.Producer.Idempotent && produce.State != relay.Completed:
		return "The producer is not idempotent, so it repeats a write whose response is lost. Set enable.idempotence=true."
	case p.Kind == compare.Duplicated && produce != nil && !produce.Producer.Transactional:
		return "The record was written outside a transaction. Set transactional.id, and commit the offsets in the transaction."
	case p.Kind == compare.Duplicated || p.Kind == compare.Reordered || len(p.Output) > 0:
		return ""
	case find((*relay.Request).IsWeaklyAcknowledged) != nil:
		return "The producer does not wait for replication. Set acks=all."
	case find(func(r *relay.Request) bool {
		return isProduce(r) && r.ErrorCode != 0 && !kerr.TypedErrorForCode(r.ErrorCode).Retriable
	}) != nil:
		return "The application went on although the Produce was rejected. Check the result of every send."
	case len(p.Input) > 0 && p.Input[0].Topic != "" && fetch == nil:
		return "No recorded fetch returned it. A group without offsets skips records unless auto.offset.reset is earliest."
	case commit == nil || p.Kind != compare.Lost || find(func(r *relay.Request) bool { return isProduce(r) && r.Succeeded() }) != nil:
		return ""
	}
	cause := "Its offset was committed without an acknowledged output. Commit only after a flush that leaves nothing unsent, and check that enable.auto.commit is false."
	if in.isDuring("graceful-restart", commit) {
		cause = "Its offset was committed during a shutdown. Finish the batch and flush first, and set enable.auto.commit=false, or closing the consumer commits."
	}
	if produce == nil && fetch != nil && (in.isDuring("registry-outage", fetch) || in.isDuring("proxy-outage", commit)) {
		return "The application skipped it while HTTP requests were failing. After status 503, retry or exit without committing."
	}
	if produce == nil && p.Topics.IsSink {
		return NeverStored + " Commit offsets only after the write has succeeded, also at shutdown, and check that enable.auto.commit is false."
	}
	if produce == nil {
		return NeverProduced + " The application or its client dropped it, or ended before sending it.\n" + cause
	}
	return cause
}

// isDuring reports whether a request was sent during a fault of some kind.
func (in *Injector) isDuring(name string, r *relay.Request) bool {
	return slices.ContainsFunc(in.Injected, func(f Fault) bool { return f.Name == name && f.Start <= r.Time && r.Time <= f.End })
}
