package differential

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Call is a request that was sent to both Apache Kafka and pawl, so that their responses can be compared.
type Call struct {
	seq         *Sequence
	situation   string // Sequence.Situation when the request was sent
	req         kmsg.Request
	kafka, pawl *future
}

// future is the pending response of one broker. resp and err are set before done is closed.
type future struct {
	done chan struct{}
	resp kmsg.Response
	err  error
}

func sendAsync(c *client, req kmsg.Request) *future {
	f := &future{done: make(chan struct{})}
	go func() {
		defer close(f.done)
		f.resp, f.err = c.send(req)
	}()
	return f
}

func (f *future) wait() { <-f.done }

// start sends each broker its request without waiting. In pawl's request, the ids that Kafka chose are
// replaced by pawl's own.
func (s *Sequence) start(kafka, pawl *client, kafkaReq, pawlReq kmsg.Request) *Call {
	req := reencode(kafkaReq) // drops the fields that the request's version lacks
	call := &Call{seq: s, situation: s.Situation, req: req}
	call.kafka = sendAsync(kafka, req)
	call.pawl = sendAsync(pawl, s.translateForPawl(pawlReq))
	return call
}

func (f *future) isDone() bool {
	select {
	case <-f.done:
		return true
	default:
		return false
	}
}

// Blocks reports whether the brokers delay their response to the call, as they do for a JoinGroup
// during a rebalance. It sends probe to each broker until the call completes or delays returns true
// for the probe's response. If the brokers disagree, it records a difference and ends the sequence.
func (c *Call) Blocks(probe kmsg.Request, delays func(kmsg.Response) bool) bool {
	blocks := func(broker *client, f *future) (blocked bool) {
		c.seq.fatalIfError(broker.poll(probe, func(resp kmsg.Response) bool {
			blocked = delays(resp)
			return blocked || f.isDone()
		}))
		// The call has completed, possibly after the last probe was answered, so probe once more.
		if !blocked {
			c.seq.fatalIfError(broker.poll(probe, func(resp kmsg.Response) bool {
				blocked = delays(resp)
				return true
			}))
		}
		return blocked
	}
	kafka := blocks(c.seq.kafka, c.kafka)
	pawl := blocks(c.seq.pawl, c.pawl)
	if kafka != pawl {
		c.recordDifference(Difference{Field: kmsg.NameForKey(c.req.Key()) + ".Delayed", Kafka: fmt.Sprint(kafka), Pawl: fmt.Sprint(pawl)})
		c.seq.Stop()
	}
	return kafka
}

// awaitResponses waits for both responses. After a metadata change it also waits until Kafka has applied
// it.
func (c *Call) awaitResponses() (kafka, pawl kmsg.Response) {
	c.kafka.wait()
	c.pawl.wait()
	if c.kafka.err != nil || c.pawl.err != nil {
		c.seq.Fatalf("%s: Kafka: %v, pawl: %v", describeRequest(c.req), c.kafka.err, c.pawl.err)
	}
	kafka, pawl = c.kafka.resp, c.pawl.resp
	if trace := c.seq.run.Trace; trace != nil {
		fmt.Fprintf(trace, "%s\n   Kafka %s\n   pawl  %s\n", describeRequest(c.req), Format(kafka), Format(pawl))
	}
	if changesMetadata[kmsg.Key(c.req.Key())] && succeeded(kafka) {
		c.seq.AwaitMetadata()
	}
	return kafka, pawl
}

// Wait compares the responses and returns Kafka's, as [Sequence.Send] does.
func (c *Call) Wait() kmsg.Response {
	s := c.seq
	kafka, pawl := c.awaitResponses()
	comparison := comparison{fields: s.run.fields, symbols: s.symbols, isForeign: s.isForeign}
	comparison.compareResponses(kmsg.NameForKey(c.req.Key()), kafka, pawl)
	s.comparedRequests++
	s.run.report.addRequest(c.req, succeeded(kafka))
	diverged := false
	for _, d := range comparison.differences {
		d.KafkaResponse = kafka
		d.PawlResponse = pawl
		if diverges := c.recordDifference(d); diverges {
			diverged = true
		}
	}
	if diverged {
		s.Stop()
	}
	if kafka == nil {
		return c.req.ResponseKind() // Kafka closed the connection, so return an empty response
	}
	return kafka
}

// recordDifference reports a difference as known if a Rule matches it, and otherwise as unexplained. It returns
// whether the brokers' states may now differ.
func (c *Call) recordDifference(d Difference) (diverged bool) {
	d.Request, d.Situation = c.req, c.situation
	run := c.seq.run
	if i := slices.IndexFunc(run.rules, func(r Rule) bool { return r.matches(d) }); i >= 0 {
		run.report.addKnown(run.rules[i].Name)
		return run.rules[i].Diverges
	}
	run.report.addUnexplained(c.seq.id, d)
	return d.diverges()
}
