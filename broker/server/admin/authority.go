package admin

import (
	"crypto/sha256"
	"crypto/tls"
	"net/http"
	"net/netip"

	"github.com/pawlbroker/pawl/broker/access/authorizer"
	"github.com/pawlbroker/pawl/broker/access/gate"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/server/standalone"
	"github.com/pawlbroker/pawl/broker/wire"
)

// authority implements access.Authority with the users and ACLs of the Kafka listeners.
type authority struct {
	broker     *standalone.Broker
	authorizer authorizer.Authorizer
	tls        *security.TLS // nil unless a client certificate is a login
	// ready is closed once the broker serves clients.
	ready <-chan struct{}
}

func newAuthority(b *standalone.Broker) authority {
	return authority{broker: b, authorizer: authorizer.New(b.Identity().Config), ready: b.Ready()}
}

// caughtUp reports whether the node has replayed the metadata log. Until then its image may still
// contain credentials and ACLs that have been revoked.
func (a authority) caughtUp() bool {
	select {
	case <-a.ready:
		return true
	default:
		return false
	}
}

func (a authority) CheckPassword(user, password string) (access.Identity, error) {
	return identityOf(a.broker.Security().CheckPassword(user, password))
}

func (a authority) CheckToken(token string) (access.Identity, error) {
	return identityOf(a.broker.Security().CheckToken(token))
}

// CheckCertificate maps the client certificate to a principal. The principal is empty if there is no
// verified certificate, or if certificates do not count as a login.
func (a authority) CheckCertificate(state tls.ConnectionState) (access.Identity, error) {
	if a.tls == nil {
		return access.Identity{}, nil
	}
	principal, err := a.tls.Principal(state)
	if err == nil && principal != "" {
		err = a.broker.Security().AdmitCertificate(principal)
	}
	return access.Identity{Principal: principal}, err
}

// identityOf converts the result of a credential check. After a failure it keeps the principal that the
// client claimed, for the audit log.
func identityOf(id security.Identity, err error) (access.Identity, error) {
	if err != nil {
		return access.Identity{Principal: security.ClaimedPrincipal(err)}, err
	}
	return access.Identity{Principal: id.Principal, Expires: id.Expires}, nil
}

// RejectsAddress reports whether the Kafka listeners reject all connections from an address.
func (a authority) RejectsAddress(from netip.Addr) bool {
	return a.broker.IsAddressBlocked(from.String())
}

// PasswordVersion returns a hash of the user's SCRAM credentials, so that changing them ends the user's
// sessions. It ignores PLAIN passwords, which change only with a restart, and that ends all sessions.
func (a authority) PasswordVersion(user string) string {
	image, _ := a.broker.Metadata()
	hash := sha256.New()
	for _, mechanism := range []metadata.SCRAMMechanism{metadata.SCRAMSHA256, metadata.SCRAMSHA512} {
		if c, ok := image.SCRAMCredential(user, mechanism); ok {
			hash.Write(c.StoredKey)
		}
	}
	return string(hash.Sum(nil))
}

// Permissions returns what the current ACLs allow a principal from an address. It fails while the ACLs may
// be stale, unless they do not matter: there is no authorizer, or the principal is a super user.
func (a authority) Permissions(principal string, from netip.Addr) (access.AllowFunc, error) {
	if !a.caughtUp() && a.authorizer.Enabled() && !a.IsSuperUser(principal) {
		return nil, gate.ErrStarting
	}
	image, _ := a.broker.Metadata()
	client := wire.RequestContext{Principal: wire.Principal(principal), ClientHost: from.String()}
	return a.authorizer.AccessFor(image.ACLs(), client).Allows, nil
}

// CheckRecords returns an error if the console must not show records to a principal. The console fetches
// records with the node's own permissions, so a node without an authorizer would bypass the ACLs that
// the other brokers enforce.
func (a authority) CheckRecords(principal string) error {
	if !a.caughtUp() {
		return gate.ErrStarting
	}
	image, _ := a.broker.Metadata()
	hasUnenforcedACLs := !a.authorizer.Enabled() && image.ACLs().Len() > 0
	if hasUnenforcedACLs && !a.IsSuperUser(principal) {
		return access.Errorf(http.StatusForbidden, "the cluster has ACLs that this node does not enforce: set authorizer.class.name to browse records")
	}
	return nil
}

func (a authority) IsSuperUser(principal string) bool {
	return a.authorizer.IsSuperUser(wire.Principal(principal))
}
