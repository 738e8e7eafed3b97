package coroutine

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
)

// Transport implements kclient.Transport for the threads of a process, which is their kclient.Runtime.
type Transport struct {
	*Process
	Conns *kafka.Cluster
	// OnRequest and OnResponse, if set, see the traffic. An error of OnResponse replaces the response.
	OnRequest  func(kmsg.Request)
	OnResponse func(kmsg.Request, kmsg.Response) error
}

// Request blocks the current thread until the request completes. Node ids start at 1.
func (t *Transport) Request(node int32, req kmsg.Request) (resp kmsg.Response, err error) {
	if t.Err() != nil {
		return nil, t.Err()
	}
	if t.OnRequest != nil {
		t.OnRequest(req)
	}
	t.Await(func(wake func()) {
		done := func(r kmsg.Response, e error) {
			resp, err = r, e
			if e == nil && t.OnResponse != nil {
				err = t.OnResponse(req, r)
			}
			wake()
		}
		if node == kclient.AnyNode {
			t.Conns.Send(req, done)
		} else {
			t.Conns.SendWithTopicIDs(int(node)-1, req, done)
		}
	})
	return resp, cmp.Or(t.Err(), err)
}
