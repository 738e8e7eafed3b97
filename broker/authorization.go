package broker

import (
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/access/apiauth"
	"github.com/pawlbroker/pawl/broker/internal/access/authorizer"
	"github.com/pawlbroker/pawl/broker/internal/protocol/api"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// authorization enforces the ACLs of the node's committed metadata.
//
// A request may list several entries, such as topics, of which the client may access only some. admit runs
// before the handler, and narrows the request to the allowed entries. finish runs after the handler, and adds
// an error to the response for each entry that admit removed. Fetch is the exception: it can outlast a change
// of the ACLs, so the partition table calls mayFetch for each read.
//
// A request for the controller is checked twice: by the broker, in case the controller has no authorizer, and
// by the controller, whose ACLs are current.
type authorization struct {
	node    *Node
	enabled bool
	cache   authorizer.Cache // the permissions of each client under the current ACLs
	checker *apiauth.Checker // knows which permissions each API needs
	// responseEdits holds, for each request without a response yet, the functions that finish applies to the
	// response. They add the errors of denied entries and remove what the client may not see.
	responseEdits map[Caller][]func(kmsg.Response)
	acls          metadata.ACLSet // as of the last call of imageChanged

	denied int64 // number of denials, for metrics
}

func (az *authorization) init(n *Node) {
	az.node = n
	az.cache.Authorizer = authorizer.New(n.cfg.Broker)
	az.enabled = az.cache.Enabled()
	if az.enabled {
		az.checker = apiauth.NewChecker(n.cfg.Broker)
		az.responseEdits = map[Caller][]func(kmsg.Response){}
		n.partitionTable.AuthorizeFetch = az.mayFetch
	}
}

// clientOf returns the client on whose behalf a request is handled. It reports false for a node's own
// requests, which include the creation of an internal topic. A node that auto-creates any other topic
// attaches the identity of the client that asked for it.
func clientOf(r *Request) (wire.RequestContext, bool) {
	// The request comes from a client, directly or forwarded by a broker.
	if r.Peer == wire.NoPeer || r.Forwarded {
		return r.Context(), true
	}
	create, ok := r.Body.(*kmsg.CreateTopicsRequest)
	isUserTopic := func(t kmsg.CreateTopicsRequestTopic) bool { return !metadata.IsInternal(t.Topic) }
	if ok && slices.ContainsFunc(create.Topics, isUserTopic) {
		return wire.AttachedContext(create), true
	}
	return wire.RequestContext{}, false
}

// admit checks a request against the ACLs, and removes the entries (such as topics) that its client may
// not access. If nothing is left to handle, it responds and reports false.
func (az *authorization) admit(a *api.API, r *Request) bool {
	n := az.node
	if a.Key == kmsg.Fetch && n.phase >= serving {
		return true // mayFetch authorizes each read
	}
	client, fromClient := clientOf(r)
	// atController is set if a node, possibly this one, has sent the request here for the controller to
	// handle.
	atController := r.Peer != wire.NoPeer && a.RouteOf(r.Body) == api.Controller
	switch {
	// A node's own request needs no authorization. Nor does a request for the controller when this node is
	// not the active one, since it only gets NOT_CONTROLLER.
	case !fromClient, atController && !n.cluster.controller.Log().Leading():
		return true
	// A starting node's ACLs may be incomplete, so it closes the connection, unless the API needs no
	// permission or the client is a super user.
	case !atController && n.phase < serving && !a.ACL.Public && !az.cache.IsSuperUser(client.Principal):
		n.reject(r)
		return false
	}
	image := n.Image()
	decision := az.checker.Check(a, &r.Request, az.cache.AccessFor(image.ACLs(), client), image)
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
		n.reply(r.Caller, decision.Response)
	default: // denied, but the API has no error codes, so close the connection
		n.reject(r)
	}
	return decision.Request != nil
}

// finish adds the errors of denied entries to a response, and filters it.
func (az *authorization) finish(r *wire.Reply) {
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

// imageChanged is called after each metadata change. If the ACLs have changed, it authorizes delayed
// fetches and idle fetch sessions again, so that a revoked permission takes effect. It also clears the
// cached decisions when a topic is deleted.
func (az *authorization) imageChanged(d metadata.Delta) {
	if len(d.Deleted)+len(d.Renamed) > 0 {
		az.cache.Clear()
	}
	n, before := az.node, az.acls
	az.acls = n.Image().ACLs()
	switch {
	case az.enabled && az.acls != before:
		n.partitionTable.Reauthorize(n.moment(), &n.out)
	case before.Len() == 0 && az.acls.Len() > 0:
		n.log(slog.LevelWarn, "the cluster has ACLs that this node does not enforce; set authorizer.class.name")
	}
}

func (az *authorization) access(client wire.RequestContext) *authorizer.Access {
	return az.cache.AccessFor(az.node.Image().ACLs(), client)
}

// mayFetch authorizes a read of one topic by a consumer or a replica. The partition table calls it.
func (az *authorization) mayFetch(client wire.RequestContext, topic string, asReplica bool) bool {
	p := apiauth.FetchPermission(topic, asReplica)
	allowed := az.access(client).Allows(p.Operation, p.Resource, p.Name)
	if !allowed {
		az.recordDenial(client, kmsg.Fetch, p)
	}
	return allowed
}

func (az *authorization) mayDescribe(client wire.RequestContext, topic string) bool {
	return az.access(client).Allows(kmsg.ACLOperationDescribe, authorizer.Topic, topic)
}

// mayCreate authorizes the creation of an internal topic of a streams group.
func (az *authorization) mayCreate(client wire.RequestContext, topic string) bool {
	access := az.access(client)
	allowed := access.AllowsCluster(kmsg.ACLOperationCreate) || access.Allows(kmsg.ACLOperationCreate, authorizer.Topic, topic)
	if !allowed {
		az.recordDenial(client, kmsg.StreamsGroupHeartbeat, apiauth.Permission{
			Operation: kmsg.ACLOperationCreate,
			Resource:  authorizer.Topic,
			Name:      topic,
		})
	}
	return allowed
}

func (az *authorization) recordDenial(client wire.RequestContext, key kmsg.Key, p apiauth.Permission) {
	az.denied++
	az.node.auditor.logDenial(client, key, p)
}
