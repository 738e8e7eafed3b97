package forward

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// harness forwards one client's request, and is the controller's side of the wire.
type harness struct {
	t   *testing.T
	tab *Table
	out Output
	now clock.Instant
}

func open(t *testing.T) *harness { return &harness{t: t, tab: New(DefaultConfig())} }

func (d *harness) request(asker string) {
	body := kmsg.NewPtrDeleteTopicsRequest()
	body.Version = 6
	d.tab.Forward(&wire.Request{Body: body, Peer: wire.NoPeer, ClientID: "c"}, asker, d.now, &d.out)
}

func (d *harness) call() Call {
	d.t.Helper()
	if len(d.out.Calls) != 1 {
		d.t.Fatalf("calls %v, want one", d.out.Calls)
	}
	c := d.out.Calls[0]
	d.out = Output{}
	return c
}

// answer is what the controller's node sends.
func (d *harness) answer(c Call, r wire.Response) {
	d.t.Helper()
	var f wire.Frame
	if err := f.AppendForwarded(1, r); err != nil {
		d.t.Fatal(err)
	}
	resp, err := wire.DecodeResponse(c.Req, f.Bytes[wire.PrefixSize:])
	if err != nil {
		d.t.Fatal(err)
	}
	d.tab.HandleResponse(c.Seq, resp, nil, d.now, &d.out)
}

func (d *harness) deleted(at metadata.Offset) wire.Response {
	resp := kmsg.NewPtrDeleteTopicsResponse()
	resp.Version = 6
	return wire.Response{Body: resp, Offset: at}
}

func (d *harness) answers(want int) []Result {
	d.t.Helper()
	if len(d.out.Answers) != want {
		d.t.Fatalf("%d answers, want %d", len(d.out.Answers), want)
	}
	a := d.out.Answers
	d.out = Output{}
	return a
}

func TestResponseWaitsForTheImage(t *testing.T) {
	d := open(t)
	d.tab.SetController(2, &d.out)
	d.request("a")
	c := d.call()
	if c.To != 2 || c.Inner == nil {
		t.Errorf("call %+v", c)
	}
	d.answer(c, d.deleted(7))
	d.answers(0)
	d.tab.SetApplied(6, &d.out)
	d.answers(0)
	d.tab.SetApplied(7, &d.out)
	if a := d.answers(1)[0]; a.Asker != "a" || a.Err != nil || a.Response.Key() != 20 {
		t.Errorf("answer %+v", a)
	}
}

func TestRetryOnlyAfterNotController(t *testing.T) {
	d := open(t)
	d.tab.SetController(2, &d.out)
	d.request("a")
	d.answer(d.call(), wire.Response{Err: metadata.ErrNotController})
	d.answers(0)
	d.tab.SetController(3, &d.out)
	c := d.call()
	if c.To != 3 {
		t.Errorf("asked %d, want the new controller", c.To)
	}
	// This one may have done it.
	d.tab.HandleResponse(c.Seq, nil, wire.ErrPeerGone, d.now, &d.out)
	if a := d.answers(1)[0]; !errors.Is(a.Err, wire.ErrPeerGone) {
		t.Errorf("err %v, want that nobody knows", a.Err)
	}
	d.tab.SetController(2, &d.out)
	if len(d.out.Calls) != 0 {
		t.Error("asked again")
	}
}

func TestUnsentRequestIsRetried(t *testing.T) {
	d := open(t)
	d.tab.SetController(2, &d.out)
	d.request("a")
	d.tab.HandleResponse(d.call().Seq, nil, wire.ErrNotSent, d.now, &d.out)
	d.answers(0)
	d.tab.SetController(3, &d.out)
	d.answer(d.call(), d.deleted(0))
	d.answers(1)
}

func TestTheSameControllerIsAskedAgainALittleLater(t *testing.T) {
	d := open(t)
	d.tab.SetController(2, &d.out)
	d.request("a")
	d.answer(d.call(), wire.Response{Err: metadata.ErrNotController})
	if len(d.out.Calls) != 0 {
		t.Fatal("asked again at once")
	}
	d.now = d.tab.NextWake()
	d.tab.Wake(d.now, &d.out)
	d.answer(d.call(), d.deleted(0))
	d.answers(1)
	if w := d.tab.NextWake(); w != clock.Never {
		t.Errorf("nothing waits, and a wake is wanted at %v", w)
	}
}

func TestARefusalWhileNobodyLeadsWaitsForALeader(t *testing.T) {
	d := open(t)
	d.tab.SetController(2, &d.out)
	d.request("a")
	d.answer(d.call(), wire.Response{Err: metadata.ErrNotController})
	d.tab.SetController(metadata.NoNode, &d.out)
	for wakes := 0; d.tab.NextWake() != clock.Never; wakes++ {
		if wakes == 3 {
			t.Fatalf("wants to be woken again and again, at %v", d.tab.NextWake())
		}
		d.now = d.tab.NextWake()
		d.tab.Wake(d.now, &d.out)
	}
	if a := d.answers(1)[0]; !errors.Is(a.Err, metadata.ErrNotController) {
		t.Errorf("err %v", a.Err)
	}
}

func TestTimeoutWithoutAController(t *testing.T) {
	d := open(t)
	d.request("a")
	if len(d.out.Calls) != 0 {
		t.Fatal("a call to nobody")
	}
	d.now = d.tab.NextWake()
	d.tab.Wake(d.now, &d.out)
	if a := d.answers(1)[0]; !errors.Is(a.Err, metadata.ErrNotController) {
		t.Errorf("err %v", a.Err)
	}
}

func TestOwnRequestsHaveNoEnvelope(t *testing.T) {
	ids, topics := kmsg.NewPtrAllocateProducerIDsResponse(), kmsg.NewPtrCreateTopicsResponse()
	ids.ErrorCode = wire.Code(metadata.ErrNotController)
	topics.Topics = []kmsg.CreateTopicsResponseTopic{{ErrorCode: ids.ErrorCode}}
	for _, x := range []struct {
		req        kmsg.Request
		refused    kmsg.Response
		isAnswered kmsg.Response
	}{
		{kmsg.NewPtrAllocateProducerIDsRequest(), ids, kmsg.NewPtrAllocateProducerIDsResponse()},
		{kmsg.NewPtrCreateTopicsRequest(), topics, kmsg.NewPtrCreateTopicsResponse()},
	} {
		d := open(t)
		d.tab.SetController(2, &d.out)
		d.tab.SendInternal(x.req, "own", d.now, &d.out)
		c := d.call()
		if c.Req != x.req || c.Inner != nil {
			t.Errorf("call %+v", c)
		}
		d.tab.HandleResponse(c.Seq, x.refused, nil, d.now, &d.out)
		d.answers(0)
		d.now = d.tab.NextWake()
		d.tab.Wake(d.now, &d.out)
		c = d.call()
		d.tab.HandleResponse(c.Seq, x.isAnswered, nil, d.now, &d.out)
		if a := d.answers(1)[0]; a.Asker != "own" {
			t.Errorf("answer %+v", a)
		}
	}
}

// A controller whose machine has lost power says nothing, and its connection does not break soon.
func TestOwnRequestsAreResentToANewController(t *testing.T) {
	d := open(t)
	d.tab.SetController(2, &d.out)
	d.tab.SendInternal(kmsg.NewPtrAllocateProducerIDsRequest(), "own", d.now, &d.out)
	old := d.call()
	d.request("a client")
	client := d.call()
	d.tab.SetController(metadata.NoNode, &d.out)
	if len(d.out.Calls) != 0 {
		t.Fatal("a call to nobody")
	}
	d.tab.SetController(3, &d.out)
	c := d.call() // a client's request is not resent, since it may have been applied
	if c.To != 3 || c.Req != old.Req {
		t.Errorf("call %+v", c)
	}
	d.tab.HandleResponse(old.Seq, nil, wire.ErrPeerGone, d.now, &d.out)
	d.answers(0)
	d.tab.HandleResponse(c.Seq, kmsg.NewPtrAllocateProducerIDsResponse(), nil, d.now, &d.out)
	if a := d.answers(1)[0]; a.Asker != "own" || a.Err != nil {
		t.Errorf("answer %+v", a)
	}
	d.answer(client, d.deleted(0))
	d.answers(1)
}

// The wait for a controller ends at the request's own timeout, at ShortTimeout for DescribeQuorum,
// and otherwise at Config.Timeout.
func TestRequestTimeoutBoundsTheWaitForAController(t *testing.T) {
	create := kmsg.NewPtrCreateTopicsRequest()
	create.TimeoutMillis = 3000
	for _, x := range []struct {
		body kmsg.Request
		want time.Duration
	}{
		{create, 3 * time.Second},
		{kmsg.NewPtrDescribeQuorumRequest(), DefaultConfig().ShortTimeout},
		{kmsg.NewPtrUnregisterBrokerRequest(), DefaultConfig().Timeout},
	} {
		d := open(t)
		d.tab.Forward(&wire.Request{Body: x.body, Peer: wire.NoPeer}, "a", d.now, &d.out)
		if at := d.tab.NextWake(); at != clock.Instant(x.want) {
			t.Errorf("%T gives up at %v, want %v", x.body, at, x.want)
		}
		d.now = clock.Instant(x.want)
		d.tab.Wake(d.now, &d.out)
		if a := d.answers(1)[0]; !errors.Is(a.Err, metadata.ErrNotController) {
			t.Errorf("answer %+v", a)
		}
	}
}

// A controller that is isolated or hangs does not respond. The client still gets a response
// within the request's timeout.
func TestRequestTimeoutBoundsTheWaitForAResponse(t *testing.T) {
	create := kmsg.NewPtrCreateTopicsRequest()
	create.TimeoutMillis = 300
	cfg := DefaultConfig()
	for _, x := range []struct {
		body kmsg.Request
		own  bool
		want time.Duration
		err  error
	}{
		{create, false, 300 * time.Millisecond, wire.ErrPeerGone},
		{kmsg.NewPtrDescribeQuorumRequest(), false, cfg.ShortTimeout, metadata.ErrNotController},
		{create, true, cfg.ShortTimeout, wire.ErrPeerGone},
	} {
		d := open(t)
		d.tab.SetController(2, &d.out)
		if x.own {
			d.tab.SendInternal(x.body, "a", d.now, &d.out)
		} else {
			d.tab.Forward(&wire.Request{Body: x.body, Peer: wire.NoPeer}, "a", d.now, &d.out)
		}
		c := d.call()
		if d.now = d.tab.NextWake(); d.now != clock.Instant(x.want+cfg.Grace) {
			t.Errorf("%T gives up at %v, want %v", x.body, d.now, x.want+cfg.Grace)
		}
		d.tab.Wake(d.now, &d.out)
		if a := d.answers(1)[0]; !errors.Is(a.Err, x.err) {
			t.Errorf("answer %+v, want %v", a, x.err)
		}
		d.tab.HandleResponse(c.Seq, nil, wire.ErrPeerGone, d.now, &d.out) // too late
		d.answers(0)
	}
}
