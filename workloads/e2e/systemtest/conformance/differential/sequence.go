package differential

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"regexp"
	"runtime"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Sequence is one seeded series of requests, with a connection to each broker. Its methods
// must be called from the goroutine that runs the suite. They end the sequence, by
// runtime.Goexit, once the brokers' states may differ.
type Sequence struct {
	*rand.Rand
	// Situation names a state of the brokers that a [Rule] cannot infer from one request.
	Situation string

	run              *run
	id               string // suite/seed
	prefix           string // begins every name of this sequence; see Name
	kafka, pawl      *client
	symbols          symbols // pairs the ids that Kafka and pawl have chosen
	comparedRequests int     // the number of requests compared
	cleanups         []func()
	isRetry          bool  // this is the second attempt with the seed
	kafkaStall       error // why the first attempt gave up waiting for Kafka
}

// scopedName matches the prefix that [Sequence.Name] adds.
var scopedName = regexp.MustCompile(`cf[0-9a-f]{6}-[0-9]+-`)

// Name returns a name that no other sequence uses. Array elements that have the name of another
// sequence are not compared, and topics with this sequence's names are deleted when it ends.
func (s *Sequence) Name(suffix string) string { return s.prefix + suffix }

// isForeign reports whether an array element's key has a name of another sequence, and none of this one.
// The search for "cf" only avoids running the regular expression on most keys.
func (s *Sequence) isForeign(key string) bool {
	return !strings.Contains(key, s.prefix) && strings.Contains(key, "cf") && scopedName.MatchString(key)
}

// Cleanup registers a function to run when the sequence ends, however it ends.
func (s *Sequence) Cleanup(f func()) { s.cleanups = append(s.cleanups, f) }

// Stop ends the sequence without a failure.
func (s *Sequence) Stop() { runtime.Goexit() }

// Fatalf fails the run and ends the sequence.
func (s *Sequence) Fatalf(format string, args ...any) {
	s.run.report.addError(fmt.Sprintf("sequence %s: %s", s.id, fmt.Sprintf(format, args...)))
	s.Stop()
}

func (s *Sequence) fatalIfError(err error) {
	if err != nil {
		s.Fatalf("%v", err)
	}
}

// Connect replaces the connections by new ones to the named listener, or to [Plaintext] if
// the brokers lack it.
func (s *Sequence) Connect(listener string) {
	s.disconnect()
	if s.run.Kafka[listener] == "" {
		listener = Plaintext
	}
	s.kafka = &client{addr: s.run.Kafka[listener]}
	s.pawl = &client{addr: s.run.Pawl[listener]}
}

func (s *Sequence) disconnect() {
	if s.kafka != nil {
		s.kafka.close()
		s.pawl.close()
	}
}

// Send sends a request to both brokers, compares the responses and returns Kafka's. The
// response is empty if Kafka closed the connection. Metadata changes are visible on return.
func (s *Sequence) Send(req kmsg.Request) kmsg.Response { return s.SendEach(req, req) }

// SendEach is like Send for a request that has broker-chosen values inside byte arrays, such
// as the producer id of a record batch. The caller translates those with [ForPawl].
func (s *Sequence) SendEach(kafka, pawl kmsg.Request) kmsg.Response {
	return s.start(s.kafka, s.pawl, kafka, pawl).Wait()
}

// Start sends a request that may block, on connections of its own. The caller uses
// [Sequence.Await] to learn that the brokers have received it.
func (s *Sequence) Start(req kmsg.Request) *Call {
	kafka := &client{addr: s.kafka.addr}
	pawl := &client{addr: s.pawl.addr}
	call := s.start(kafka, pawl, req, req)
	s.Cleanup(func() {
		go func() { // a blocked request must not delay the next sequence
			call.kafka.wait()
			call.pawl.wait()
			kafka.close()
			pawl.close()
		}()
	})
	return call
}

// Await repeats a request on each broker until its response satisfies done. It compares nothing.
//
// Kafka occasionally leaves a transaction in PrepareAbort for good. If Kafka does not get there,
// the sequence is therefore repeated once, with new names. Pawl gets no second attempt.
func (s *Sequence) Await(req kmsg.Request, done func(kmsg.Response) bool) {
	if err := s.kafka.poll(req, done); err != nil {
		if s.isRetry {
			s.Fatalf("Kafka: %v", err)
		}
		s.kafkaStall = err
		s.Stop()
	}
	if err := s.pawl.poll(s.translateForPawl(req), done); err != nil {
		s.Fatalf("pawl: %v", err)
	}
}

// SendUncompared sends a request to both brokers and returns the responses, which are nil for
// a closed connection. It is for cleaning up, and for looking at a broker's state.
func (s *Sequence) SendUncompared(req kmsg.Request) (kafka, pawl kmsg.Response) {
	return s.start(s.kafka, s.pawl, req, req).awaitResponses()
}

// AwaitMetadata waits until Kafka's broker has applied all committed metadata changes.
func (s *Sequence) AwaitMetadata() { s.fatalIfError(s.run.barrier.wait()) }

// ForPawl returns pawl's counterpart of a value that Kafka chose, such as a "ProducerID".
// An unpaired value is its own counterpart.
func ForPawl[T comparable](s *Sequence, symbol string, kafka T) T {
	if pawl, ok := s.symbols.toPawl[symbolValue{symbol, kafka}]; ok {
		return pawl.(T)
	}
	return kafka
}

// reencode returns a copy of the request without the fields that its version lacks.
func reencode(req kmsg.Request) kmsg.Request {
	clone := kmsg.RequestForKey(req.Key())
	clone.SetVersion(req.GetVersion())
	if err := clone.ReadFrom(req.AppendTo(nil)); err != nil {
		panic(fmt.Sprintf("%s cannot be decoded: %v", describeRequest(req), err))
	}
	return clone
}

// translateForPawl returns a copy of the request in which the ids that Kafka chose are replaced by pawl's.
func (s *Sequence) translateForPawl(req kmsg.Request) kmsg.Request {
	req = reencode(req)
	s.symbols.translate(reflect.ValueOf(req), "")
	return req
}

func describeRequest(req kmsg.Request) string { return kmsg.NameForKey(req.Key()) + " " + Format(req) }

// deleteTopics deletes the sequence's topics from each broker.
func (s *Sequence) deleteTopics() {
	for _, c := range []*client{s.kafka, s.pawl} {
		resp, err := c.send(&kmsg.MetadataRequest{Version: 1})
		if resp == nil {
			s.Fatalf("listing topics: %v", err)
		}
		req := &kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 60_000}
		for _, topic := range resp.(*kmsg.MetadataResponse).Topics {
			if strings.Contains(*topic.Topic, s.prefix) {
				req.TopicNames = append(req.TopicNames, *topic.Topic)
			}
		}
		if len(req.TopicNames) > 0 {
			_, err = c.send(req)
			s.fatalIfError(err)
		}
	}
}
