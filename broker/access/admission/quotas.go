package admission

import (
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/quota"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
)

// A deterministic node cannot measure CPU time, so request_percentage is charged with this estimate.
const (
	requestCost   = 20 * time.Microsecond
	byteCost      = time.Nanosecond  // of a request, or of a Fetch response
	partitionCost = time.Microsecond // of a Produce, or of a Fetch or Metadata response
)

// fetchPartitionBytes is about what a partition adds to a Fetch response besides its records.
const fetchPartitionBytes = 40

// Quotas enforces the client quotas: on produced bytes, fetched bytes, request time, and controller
// mutations (created and deleted partitions).
//
// A client has an account for each of its quotas, to which its usage is charged. Usage beyond the quota puts
// the account in debt. The debt is a duration: how long the client must pause to be within its quota again.
// Unused quota is saved up, to a limit called the burst.
//
// charge meters a request when it arrives, and finish meters its response. A client in debt still gets the
// response at once, but with the debt as its throttle time, for which its connection is muted (KIP-219).
//
// The mutation quota is applied by the controller, through MutationLimit. The broker that forwarded the
// request finds the resulting throttle time in the controller's response.
type Quotas struct {
	node    *wiring.Node
	clients quota.Clients
	// maxFetchDebt is the debt beyond which fetches return no records. Without it, a client could evade its
	// quota by reconnecting whenever its connection is muted.
	maxFetchDebt time.Duration
	pending      map[wire.Caller]meteredRequest
	unused       bool // the last image that Pipeline.Apply saw had no quotas
	throttled    [quota.NumKinds]telemetry.Throttle
}

// meteredRequest is a request without a response yet whose client has a quota.
type meteredRequest struct {
	client quota.Client
	key    kmsg.Key
	// atController is set if the request is handled by the controller on behalf of a broker, which may
	// be this node. That broker holds the client's connection and applies the other quotas.
	atController bool
	mutationDebt time.Duration // debt of the controller mutation quota, returned as throttle time
}

// init derives the bursts and maxFetchDebt from Kafka's quota window settings.
func (q *Quotas) init(n *wiring.Node) {
	// seconds returns the product of the named settings as a number of seconds, capped at a day.
	seconds := func(names ...string) time.Duration {
		const secondsPerDay = 24 * 60 * 60
		product := int64(1)
		for _, name := range names {
			product = min(product*n.Config.Int(name), secondsPerDay)
		}
		return time.Duration(product) * time.Second
	}
	q.node = n
	q.pending = map[wire.Caller]meteredRequest{}
	q.maxFetchDebt = seconds("quota.window.num", "quota.window.size.seconds")
	for kind := range quota.NumKinds {
		q.clients.Burst[kind] = seconds("quota.window.size.seconds")
		q.throttled[kind].Quota = kind.String()
	}
	q.clients.Burst[quota.Mutation] = seconds("controller.quota.window.num", "controller.quota.window.size.seconds")
}

// accounts returns the client's account for each kind of quota, or nil where it has no such quota. Charge
// does nothing on a nil account, and its Debt is 0.
func (q *Quotas) accounts(client quota.Client) [quota.NumKinds]*quota.Account {
	return q.clients.Accounts(q.node.Image().Quotas(), client, q.node.Now())
}

// charge meters a request when it arrives, whether or not it is authorized. If the client has a quota, it
// adds the request to pending, so that finish throttles the response.
func (q *Quotas) charge(r wiring.Request) {
	if q.unused || q.node.Image().Quotas().Len() == 0 {
		return
	}
	ctx, fromClient := ClientOf(r)
	_, alreadyCharged := q.pending[r.Caller] // a handler may dispatch a request a second time
	if !fromClient || alreadyCharged || ctx.Principal == wire.NodePrincipal {
		return
	}
	if ctx.Principal == wire.Anonymous && r.Body.Key() == kmsg.ApiVersions.Int16() {
		return // it may precede authentication, and must not spend the quota of the client id that it claims
	}

	_, user, _ := strings.Cut(ctx.Principal.String(), ":")
	metered := meteredRequest{
		client:       quota.Client{User: user, ID: r.ClientID},
		key:          kmsg.Key(r.Body.Key()),
		atController: r.Peer != wire.NoPeer,
	}
	// An automatic topic creation is sent by a broker, which passes the client's id in a tagged field.
	if create, isCreate := r.Body.(*kmsg.CreateTopicsRequest); isCreate && metered.atController && !r.Forwarded {
		id, _ := wire.GetTagBytes(&create.UnknownTags, wire.TagClientID)
		metered.client.ID = string(id)
	}
	accounts, now := q.accounts(metered.client), q.node.Now()
	if accounts == [quota.NumKinds]*quota.Account{} {
		return
	}
	q.pending[r.Caller] = metered
	if metered.atController {
		return // the controller applies only the mutation quota; see MutationLimit
	}
	accounts[quota.Request].Charge(int64(requestCost)+processingCost(r.Size, len(r.Produce)), now)
	switch body := r.Body.(type) {
	case *kmsg.ProduceRequest:
		accounts[quota.Produce].Charge(r.Size, now)
	case *kmsg.FetchRequest:
		// The fetched bytes are not known yet, so finish charges them. Here the response is only limited: to
		// the bytes of one burst, or with Throttled to no records at all.
		if a := accounts[quota.Fetch]; a != nil {
			limited := *body
			limited.MaxBytes = int32(min(int64(body.MaxBytes), a.BurstUnits()))
			r.Throttled = a.Debt(now) > q.maxFetchDebt
			r.Body = &limited
		}
	case *kmsg.ShareFetchRequest: // likewise
		if a := accounts[quota.Fetch]; a != nil {
			limited := *body
			limited.MaxBytes = int32(min(int64(body.MaxBytes), a.BurstUnits()))
			r.Throttled = a.Debt(now) > q.maxFetchDebt
			r.Body = &limited
		}
	}
}

// processingCost estimates the CPU time for a request or response, apart from the fixed requestCost.
func processingCost(bytes int64, partitions int) (nanos int64) {
	return bytes*int64(byteCost) + int64(partitions)*int64(partitionCost)
}

// MutationLimit returns the function with which the controller charges a request for the partitions that
// it creates or deletes, or nil if no quota applies. While the client is in debt, versions that know
// THROTTLING_QUOTA_EXCEEDED are rejected; older ones succeed and are throttled (KIP-599).
func (q *Quotas) MutationLimit(r wiring.Request) func(partitions int) error {
	metered, ok := q.pending[r.Caller]
	if !ok {
		return nil
	}
	// strict is set for the versions that know THROTTLING_QUOTA_EXCEEDED.
	var strict, validateOnly bool
	switch req := r.Body.(type) {
	case *kmsg.CreateTopicsRequest:
		strict, validateOnly = req.Version >= 6, req.ValidateOnly
	case *kmsg.CreatePartitionsRequest:
		strict, validateOnly = req.Version >= 3, req.ValidateOnly
	case *kmsg.DeleteTopicsRequest:
		strict = req.Version >= 5
	}
	if validateOnly {
		return nil
	}
	return func(partitions int) (err error) {
		account, now := q.accounts(metered.client)[quota.Mutation], q.node.Now()
		if strict && account.Debt(now) > 0 {
			err = wire.ErrQuotaExceeded
		} else {
			account.Charge(int64(partitions), now)
		}
		// The response gets a throttle time, unless a strict request has been accepted.
		if err != nil || !strict {
			metered.mutationDebt = account.Debt(now)
			q.pending[r.Caller] = metered
		}
		return err
	}
}

// finish charges a response and gives it the longest throttle time of its quotas.
func (q *Quotas) finish(r *wire.Reply) {
	if len(q.pending) == 0 {
		return
	}
	metered, ok := q.pending[r.Caller]
	if !ok {
		return
	}
	delete(q.pending, r.Caller)
	if metered.atController {
		setThrottle(r.Response.Body, metered.mutationDebt+time.Millisecond-1) // rounded up, so that the retry succeeds
		return
	}
	debts := q.chargeResponse(metered, r.Response.Body)
	longest := quota.Produce
	for kind := range quota.NumKinds {
		if debts[kind] > debts[longest] {
			longest = kind
		}
	}
	if pause := debts[longest].Truncate(time.Millisecond); pause > 0 {
		setThrottle(r.Response.Body, pause)
		r.Response.Mute = pause
		q.throttled[longest].Responses++
		q.throttled[longest].Millis += pause.Milliseconds()
	}
}

// chargeResponse charges the cost of a response to the client, and returns the client's debt for each
// quota that applies to the request's API.
func (q *Quotas) chargeResponse(metered meteredRequest, body wire.Body) (debts [quota.NumKinds]time.Duration) {
	accounts, now := q.accounts(metered.client), q.node.Now()
	bytes, partitions := int64(0), 0
	switch resp := body.(type) {
	case *wire.FetchResponse:
		for _, t := range resp.Topics {
			partitions += len(t.Partitions)
			for i := range t.Partitions {
				bytes += fetchPartitionBytes + t.Partitions[i].Records.Len
			}
		}
		accounts[quota.Fetch].Charge(bytes, now)
		debts[quota.Fetch] = accounts[quota.Fetch].Debt(now)
	case *wire.ShareFetchResponse:
		partitions = len(resp.Regions)
		for _, region := range resp.Regions {
			bytes += fetchPartitionBytes + region.Len
		}
		accounts[quota.Fetch].Charge(bytes, now)
		debts[quota.Fetch] = accounts[quota.Fetch].Debt(now)
	case *kmsg.MetadataResponse:
		for i := range resp.Topics {
			partitions += len(resp.Topics[i].Partitions)
		}
	case kmsg.ThrottleResponse:
		millis, _ := resp.Throttle() // set by the controller
		debts[quota.Mutation] = time.Duration(millis) * time.Millisecond
	}
	if metered.key == kmsg.Produce {
		debts[quota.Produce] = accounts[quota.Produce].Debt(now)
	}
	accounts[quota.Request].Charge(processingCost(bytes, partitions), now)
	// As in Kafka, this quota pauses for at most a window, so that group sessions survive.
	debts[quota.Request] = min(accounts[quota.Request].Debt(now), q.clients.Burst[quota.Request])
	return debts
}

func setThrottle(body wire.Body, d time.Duration) {
	switch resp := body.(type) {
	case *wire.FetchResponse:
		resp.ThrottleMillis = int32(d.Milliseconds())
	case kmsg.SetThrottleResponse:
		resp.SetThrottle(int32(d.Milliseconds()))
	}
}
