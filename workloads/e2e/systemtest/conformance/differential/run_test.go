package differential

import (
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestSequenceIsRepeatedOnceIfKafkaFails uses a Kafka that refuses connections.
func TestSequenceIsRepeatedOnceIfKafkaFails(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closed := Broker{Plaintext: l.Addr().String()}
	l.Close()
	for _, failures := range []int{1, 2} {
		r := &run{Config: Config{Kafka: closed, Pawl: closed}, report: newReport(nil, nil)}
		var names []string
		r.runSequence(Suite{Name: "stall", Run: func(s *Sequence) {
			s.cleanups = nil // they need a broker
			if names = append(names, s.Name("")); len(names) <= failures {
				s.Await(kmsg.NewPtrApiVersionsRequest(), func(kmsg.Response) bool { return true })
			}
		}}, 1)
		if len(names) != 2 || names[0] == names[1] || len(r.report.retries) != 1 || len(r.report.Failures()) != failures-1 {
			t.Errorf("Kafka failed %d times: attempts %q, repeats %q, failures %q", failures, names, r.report.retries, r.report.Failures())
		}
	}
}
