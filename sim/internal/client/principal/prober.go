package principal

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/record"
)

// A Prober sends copies of other clients' requests under principals that lack one required permission or may not
// use the named resource. The node must deny each. The Prober tries each combination of API, version,
// principal and order of batches until it has a response, and rarely after that.
type Prober struct {
	conns   *kafka.Cluster
	rng     *rand.Rand
	violate func(what string)
	count   func(event string)
	denied  map[probe]bool
	busy    []bool // by node: a probe is in flight
}

// probe is a combination that the Prober tries.
type probe struct {
	api       kmsg.Key
	version   int16
	principal string
	// transactional has a bit for each batch of a Produce request, in order, which is set if the batch is transactional.
	transactional uint64
}

func transactionalBatches(req kmsg.Request) (bits uint64) {
	produce, ok := req.(*kmsg.ProduceRequest)
	if !ok {
		return 0
	}
	position := 0
	for _, t := range produce.Topics {
		for _, p := range t.Partitions {
			if record.Batch(p.Records).Transactional() {
				bits |= 1 << position
			}
			position++
		}
	}
	return bits
}

// withPlainBatchFirst returns a copy of a request that begins with a plain batch, for a partition that does not exist.
// Clients mix their batches only in runs that also have keyed topics.
func withPlainBatchFirst(req *kmsg.ProduceRequest) *kmsg.ProduceRequest {
	plain := kmsg.ProduceRequestTopicPartition{Partition: math.MaxInt32, Records: record.NewBuilder().Append(0, nil, nil).Build(record.Options{})}
	mixed := *req
	mixed.Topics = slices.Clone(req.Topics)
	mixed.Topics[0].Partitions = slices.Insert(slices.Clone(req.Topics[0].Partitions), 0, plain)
	return &mixed
}

// repeatOneIn is how rarely a request is probed although its combination has been denied before.
const repeatOneIn = 50

// NewProber returns a Prober that sends on conns, which no other client may use.
func NewProber(conns *kafka.Cluster, rng *rand.Rand, violate, count func(string)) *Prober {
	conns.DisableChecks()
	conns.FailFast()
	return &Prober{conns: conns, rng: rng, violate: violate, count: count, denied: map[probe]bool{}, busy: make([]bool, conns.Nodes())}
}

// Observe is called with each request that a client sends to a node, and may send a copy.
func (p *Prober) Observe(node int, req kmsg.Request) {
	kind, ok := kindOf(req)
	if !ok || p.busy[node] || !reportsDenial(req) {
		return
	}
	principals := deniedPrincipals(kind, req)
	if len(principals) == 0 {
		return
	}
	if produce, ok := req.(*kmsg.ProduceRequest); ok && produce.TransactionID != nil && p.rng.IntN(2) == 0 {
		req = withPlainBatchFirst(produce)
	}
	attempt := probe{kind.api, req.GetVersion(), principals[p.rng.IntN(len(principals))], transactionalBatches(req)}
	if p.denied[attempt] && p.rng.IntN(repeatOneIn) > 0 {
		return
	}
	p.busy[node] = true
	p.conns.SendVerbatim(node, attempt.principal, clone(req), func(resp kmsg.Response, err error) {
		p.busy[node] = false
		if err == nil {
			p.check(node, attempt, kafka.ErrorCodes(resp))
		}
	})
}

// check checks the error codes of a probe's response. They must include a denial, or an error that may hide one.
func (p *Prober) check(node int, attempt probe, codes []int16) {
	switch {
	case slices.ContainsFunc(codes, kafka.IsDenial):
		p.denied[attempt] = true
		p.count("principals: denied " + attempt.api.Name())
	case !slices.ContainsFunc(codes, attempt.mayHideDenial):
		p.violate(fmt.Sprintf("%s is not denied: version %d, %s on n%d, error codes %v",
			attempt.api.Name(), attempt.version, attempt.principal, node+1, codes))
	}
}

// mayHideDenial reports whether Kafka may return an error in place of the denial.
func (p probe) mayHideDenial(code int16) bool {
	switch p.api {
	// If the group has an error, the response omits the topics, and with them the denial of a topic.
	case kmsg.OffsetFetch, kmsg.OffsetDelete, kmsg.DescribeShareGroupOffsets, kmsg.AlterShareGroupOffsets, kmsg.DeleteShareGroupOffsets:
		if strings.HasPrefix(p.principal, deniedPrefix+topic.String()) {
			return true
		}
	case kmsg.DeleteTopics: // a principal that may describe a topic is told first that it does not exist
		if code == kerr.UnknownTopicOrPartition.Code {
			return true
		}
	}
	return code == kerr.UnknownTopicID.Code || code == kerr.InvalidRequest.Code
}

// reportsDenial reports whether the response to a request has room for an authorization error.
func reportsDenial(req kmsg.Request) bool {
	switch r := req.(type) {
	case *kmsg.ProduceRequest:
		return r.Acks != 0
	case *kmsg.DescribeLogDirsRequest:
		return r.Version >= 3
	case *kmsg.ElectLeadersRequest: // before version 1, errors are only in partitions
		return r.Version >= 1 || slices.ContainsFunc(r.Topics, func(t kmsg.ElectLeadersRequestTopic) bool { return len(t.Partitions) > 0 })
	case *kmsg.OffsetFetchRequest: // likewise before version 2
		return r.Version >= 2 || slices.ContainsFunc(r.Topics, func(t kmsg.OffsetFetchRequestTopic) bool { return len(t.Partitions) > 0 })
	}
	return true
}

// deniedPrincipals returns the principals to which all of a request must be denied. The table roles gives the required
// permissions of each kind of request, and each permission has a principal that lacks only that one.
func deniedPrincipals(kind requestKind, req kmsg.Request) (principals []string) {
	for _, p := range roles[kind].required {
		const inField = false // the request itself is not a field that holds names
		names := appendNames(nil, reflect.ValueOf(req), nameFields[p.resource], inField)
		// Two kinds of permission are needed even if the request names no resource: those on the cluster, and the Write
		// on some topic that InitProducerID needs without a transactional id.
		if len(names) == 0 && p.resource != cluster && kind.api != kmsg.InitProducerID {
			continue // a listing, which only omits what the principal may not see
		}
		principals = append(principals, p.deniedPrincipal())
		// A principal that is denied a name prefix qualifies if all names in the request have that prefix.
		for _, n := range deniedNames {
			isOther := func(name string) bool { return !strings.HasPrefix(name, n.prefix) }
			if n.resource == p.resource && len(names) > 0 && !slices.ContainsFunc(names, isOther) {
				principals = append(principals, n.deniedPrincipal())
			}
		}
	}
	return principals
}

// nameFields lists the fields of requests that name a resource of each type.
var nameFields = map[kmsg.ACLResourceType][]string{
	topic: {"Topic", "TopicNames", "SubscribedTopicNames", "ResourceName"},
	group: {"Group", "Groups", "GroupID", "GroupIDs", "CoordinatorKey", "CoordinatorKeys", "ResourceName"},
	txnID: {"TransactionID", "TransactionalID", "TransactionalIDs", "CoordinatorKey", "CoordinatorKeys"},
}

// appendNames appends the non-empty strings in the given fields of v, however deep. inField says that v is
// such a field.
func appendNames(names []string, v reflect.Value, fields []string, inField bool) []string {
	switch v.Kind() {
	case reflect.String:
		if inField && v.Len() > 0 {
			names = append(names, v.String())
		}
	case reflect.Pointer:
		names = appendNames(names, v.Elem(), fields, inField)
	case reflect.Slice:
		if element := v.Type().Elem().Kind(); element == reflect.String || element == reflect.Struct {
			for i := range v.Len() {
				names = appendNames(names, v.Index(i), fields, inField)
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			// These two fields name topics on which the request does not operate.
			if name := v.Type().Field(i).Name; name != "ForgottenTopics" && name != "Cursor" {
				names = appendNames(names, v.Field(i), fields, slices.Contains(fields, name))
			}
		}
	}
	return names
}

// clone copies a request in its version. The copy of a Fetch does not wait, and leaves the session alone.
func clone(req kmsg.Request) kmsg.Request {
	c := kmsg.RequestForKey(req.Key())
	c.SetVersion(req.GetVersion())
	if err := c.ReadFrom(req.AppendTo(nil)); err != nil {
		panic(err) // kmsg decodes what it encodes
	}
	if fetch, ok := c.(*kmsg.FetchRequest); ok {
		fetch.MaxWaitMillis = 0
		fetch.SessionID, fetch.SessionEpoch, fetch.ForgottenTopics = 0, -1, nil
	}
	return c
}
