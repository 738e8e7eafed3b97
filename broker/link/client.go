package link

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/wire"
)

// ErrUnsupported means that a broker is not pawl.
var ErrUnsupported = errors.New("cluster links need pawl brokers")

// Fenced returns a transport to the destination that adds a fence to every request that can change it.
func Fenced(t kclient.Transport, fence linkwire.Fence) kclient.Transport {
	return fencedTransport{t, fence}
}

type fencedTransport struct {
	kclient.Transport
	fence linkwire.Fence
}

func (t fencedTransport) Request(node int32, req kmsg.Request) (kmsg.Response, error) {
	t.fence.Set(req)
	return t.Transport.Request(node, req)
}

// Change makes one attempt to change a link. If it succeeds, the node has applied the change.
func Change(c *kclient.Client, node int32, change linkwire.Change) (linkwire.Changed, error) {
	resp, err := kclient.Send[*kmsg.AlterPartitionAssignmentsResponse](c, node, change.Request())
	if err != nil {
		return linkwire.Changed{}, err
	}
	changed, ok := linkwire.ChangedOf(resp)
	if !ok {
		return changed, cmp.Or(kclient.BrokerError(resp.ErrorCode, resp.ErrorMessage), ErrUnsupported)
	}
	return changed, nil
}

// Barrier returns once a node has applied every change that was committed before. It needs Describe on the cluster.
func Barrier(c *kclient.Client, node int32) error {
	// A node forwards this to the controller, and responds only once its own metadata has caught up.
	resp, err := kclient.Send[*kmsg.AlterPartitionAssignmentsResponse](c, node, wire.TrashRequest{Action: wire.TrashList}.Request())
	if err != nil {
		return err
	}
	return kclient.BrokerError(resp.ErrorCode, resp.ErrorMessage)
}

// How long a client waits for the result of an operation. All but OpStatus read records, perhaps over a slow line.
const maxStatusTime, maxReadingTime = 2 * time.Minute, time.Hour

// Call makes one attempt to run an operation in the engine of a broker, which must not be kclient.AnyNode. args and
// result travel as JSON. The operation's error keeps its text, its Kafka error code and whether it is retriable.
func Call(c *kclient.Client, node int32, op linkwire.Op, args any, secret []byte, result any) error {
	body, err := json.Marshal(args)
	if err != nil {
		return err
	}
	maxCallTime := maxReadingTime
	if op == linkwire.OpStatus {
		maxCallTime = maxStatusTime
	}
	call, began := linkwire.Call{Op: op, Step: linkwire.Start, Body: body, Secret: secret}, c.Runtime.Now()
	for pause := 2 * time.Millisecond; c.Runtime.Now().Sub(began) < maxCallTime; pause = min(2*pause, 100*time.Millisecond) {
		reply, err := exchange(c, node, call)
		switch {
		case err != nil:
			return err
		case reply.Step == linkwire.Done:
			return decodeOutcome(reply.Body, result)
		case reply.Step == linkwire.Busy:
			return kclient.Transient(fmt.Errorf("node %d is running too many link commands", node))
		case reply.Step != linkwire.Running:
			return kclient.Transient(fmt.Errorf("node %d has restarted, or has dropped the command's result", node))
		}
		if err := c.Runtime.Sleep(pause); err != nil {
			return err
		}
		call = linkwire.Call{Op: op, Step: linkwire.Poll, Ticket: reply.Ticket}
	}
	return kclient.Transient(fmt.Errorf("node %d has not finished the command within %v", node, maxCallTime))
}

func exchange(c *kclient.Client, node int32, call linkwire.Call) (*linkwire.Call, error) {
	resp, err := kclient.Send[*kmsg.DescribeLogDirsResponse](c, node, call.Request())
	if err != nil {
		return nil, err
	}
	reply, err := linkwire.CallOf(&resp.UnknownTags)
	if err = cmp.Or(kerr.ErrorForCode(resp.ErrorCode), err); errors.Is(err, kerr.UnsupportedVersion) || err == nil && reply == nil {
		return nil, ErrUnsupported
	}
	return reply, err
}
