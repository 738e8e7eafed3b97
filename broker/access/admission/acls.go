package admission

import (
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/apiauth"
	"github.com/pawlbroker/pawl/broker/access/authorizer"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
)

// ACLs enforces the ACLs of the node's committed metadata.
//
// A request may list several entries, such as topics, of which the client may access only some. admit runs
// before the handler, and narrows the request to the allowed entries. finish runs after the handler, and adds
// an error to the response for each entry that admit removed. Fetch is the exception: it can outlast a change
// of the ACLs, so the partition table calls mayFetch for each read.
//
// A request for the controller is checked twice: by the broker, in case the controller has no authorizer, and
// by the controller, whose ACLs are current.
type ACLs struct {
	node    *wiring.Node
	cfg     Config
	auditor *Auditor
	enabled bool
	cache   authorizer.Cache // the permissions of each client under the current ACLs
	checker *apiauth.Checker // knows which permissions each API needs
	// responseEdits holds, for each request without a response yet, the functions that finish applies to the
	// response. They add the errors of denied entries and remove what the client may not see.
	responseEdits map[wire.Caller][]func(kmsg.Response)
	acls          metadata.ACLSet // as of the last call of Apply

	denied int64 // number of denials, for metrics
}

func (az *ACLs) init(n *wiring.Node, cfg Config, auditor *Auditor) {
	az.node, az.cfg, az.auditor = n, cfg, auditor
	az.cache.Authorizer = authorizer.New(*n.Config)
	az.enabled = az.cache.Enabled()
	if az.enabled {
		az.checker = apiauth.NewChecker(*n.Config)
		az.responseEdits = map[wire.Caller][]func(kmsg.Response){}
		n.Table.AuthorizeFetch = az.mayFetch
	}
}

// admit checks a request against the ACLs, and removes the entries (such as topics) that its client may
// not access. If nothing is left to handle, it responds and reports false.
func (az *ACLs) admit(a *api.API, r wiring.Request) bool {
	n := az.node
	if a.Key == kmsg.Fetch && az.cfg.Started() {
		return true // mayFetch authorizes each read
	}
	client, fromClient := ClientOf(r)
	// atController is set if a node, possibly this one, has sent the request here for the controller to
	// handle.
	atController := r.Peer != wire.NoPeer && a.RouteOf(r.Body) == api.Controller
	switch {
	// A node's own request needs no authorization. Nor does a request for the controller when this node is
	// not the active one, since it only gets NOT_CONTROLLER.
	case !fromClient, atController && !az.cfg.Leading():
		return true
	// A starting node's ACLs may be incomplete, so it closes the connection, unless the API needs no
	// permission or the client is a super user.
	case !atController && !az.cfg.Started() && !a.ACL.Public && !az.cache.IsSuperUser(client.Principal):
		n.Reject(r)
		return false
	}
	image := n.Image()
	decision := az.checker.Check(a, r.Request, az.cache.AccessFor(image.ACLs(), client), image)
	if decision.Denial != (apiauth.Permission{}) {
		az.recordDenial(client, a.Key, decision.Denial)
	}
	// A handler may dispatch its narrowed request again, which admit then checks a second time. The edits of
	// the first check must still be applied, after those of the second.
	if decision.ResponseEdits != nil {
		az.responseEdits[r.Caller] = append(decision.ResponseEdits, az.responseEdits[r.Caller]...)
	}
	switch {
	case decision.Request != nil: // the original, or a copy without the denied entries
		r.Body = decision.Request
	case decision.Response != nil: // the whole request is denied
		n.Reply(r.Caller, decision.Response)
	default: // denied, but the API has no error codes, so close the connection
		n.Reject(r)
	}
	return decision.Request != nil
}

// finish adds the errors of denied entries to a response, and filters it.
func (az *ACLs) finish(r *wire.Reply) {
	if len(az.responseEdits) == 0 {
		return
	}
	if resp, ok := r.Response.Body.(kmsg.Response); ok {
		for _, edit := range az.responseEdits[r.Caller] {
			edit(resp)
		}
	}
	delete(az.responseEdits, r.Caller)
}

// TakeListFilter returns what finish would do to the response of a list request, which only removes entries. The caller
// must apply it to every entry, since finish no longer does. It works without an authorizer too.
func (az *ACLs) TakeListFilter(c wire.Caller) func(kmsg.Response) {
	edits := az.responseEdits[c]
	delete(az.responseEdits, c)
	return func(part kmsg.Response) {
		for _, edit := range edits {
			edit(part)
		}
	}
}

// Apply is called after each metadata change. If the ACLs have changed, it authorizes delayed
// fetches and idle fetch sessions again, so that a revoked permission takes effect. It also clears the
// cached decisions when a topic is deleted.
func (az *ACLs) Apply(d metadata.Delta) {
	if len(d.Deleted)+len(d.Renamed) > 0 {
		az.cache.Clear()
	}
	n, before := az.node, az.acls
	az.acls = n.Image().ACLs()
	switch {
	case az.enabled && az.acls != before:
		n.Table.Reauthorize(n.EventTime(), n.Output)
	case before.Len() == 0 && az.acls.Len() > 0:
		n.Log(slog.LevelWarn, "the cluster has ACLs that this node does not enforce; set authorizer.class.name")
	}
}

func (az *ACLs) access(client wire.RequestContext) *authorizer.Access {
	return az.cache.AccessFor(az.node.Image().ACLs(), client)
}

// Enabled reports whether the node has an authorizer. The methods below need one.
func (az *ACLs) Enabled() bool { return az.enabled }

// Require reports whether a client has a permission, and records a denial if not.
func (az *ACLs) Require(client wire.RequestContext, key kmsg.Key, p apiauth.Permission) bool {
	allowed := az.access(client).Allows(p.Operation, p.Resource, p.Name)
	if !allowed {
		az.recordDenial(client, key, p)
	}
	return allowed
}

func (az *ACLs) mayFetch(client wire.RequestContext, topic string, asReplica bool) bool {
	return az.Require(client, kmsg.Fetch, apiauth.FetchPermission(topic, asReplica))
}

// MayDescribe reports whether a client may see a topic.
func (az *ACLs) MayDescribe(client wire.RequestContext, topic string) bool {
	return az.access(client).Allows(kmsg.ACLOperationDescribe, authorizer.Topic, topic)
}

// MayCreate authorizes the creation of an internal topic of a streams group.
func (az *ACLs) MayCreate(client wire.RequestContext, topic string) bool {
	p := apiauth.Permission{Operation: kmsg.ACLOperationCreate, Resource: authorizer.Topic, Name: topic}
	return az.access(client).AllowsCluster(p.Operation) || az.Require(client, kmsg.StreamsGroupHeartbeat, p)
}

func (az *ACLs) recordDenial(client wire.RequestContext, key kmsg.Key, p apiauth.Permission) {
	az.denied++
	az.auditor.logDenial(client, key, p)
}
