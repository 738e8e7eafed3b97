package clusterfile

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/aclcheck"
)

const (
	aclsPerRequest = 500
	// maxACLComparisons bounds the filters of a deletion times the cluster's ACLs, to a tenth of what pawl accepts.
	maxACLComparisons = 2_000_000
)

func (p *plan) planACLs() {
	if p.have.acls == nil && len(p.want.acls) > 0 {
		p.reject(0, "the file has ACLs, which need authorizer.class.name on every node")
		return
	}
	// The parser leaves URIs alone, since an export may have an ACL in both forms.
	for _, a := range keys(p.want.acls) {
		if line := p.want.acls[a]; aclcheck.IsURI(a.principal) {
			delete(p.want.acls, a)
			a.principal = "User:" + a.principal
			p.want.acls[a] = line
		}
	}
	var added, removed, after []acl
	for _, a := range keys(p.have.acls, p.want.acls) {
		if !has(p.want.acls, a) && !p.have.linkedACLs[a] && p.prunes(p.aclChange(remove, a)) {
			removed = append(removed, a)
			continue
		}
		after = append(after, a)
		if !has(p.have.acls, a) {
			added = append(added, a)
		}
	}
	p.checkLockout(added, removed, after)

	// The caller's right to continue comes first. Denials are added early and removed late, so that an interrupted
	// plan grants no more than the old or the new ACLs.
	rank := func(a acl) int { return slices.Index([]bool{p.grantsAlter(a), a.denies(), true}, true) }
	slices.SortStableFunc(added, func(a, b acl) int { return rank(a) - rank(b) })
	slices.SortStableFunc(removed, func(a, b acl) int { return rank(b) - rank(a) })
	for _, a := range added {
		if err := a.check(); err != nil {
			p.reject(p.want.acls[a], "%w", err)
		} else if line := p.want.acls[a]; line == p.want.openACL && !a.denies() {
			const text = `line %d: if the file is truncated, the ACL %s may be too wide: make "end: true" its last line`
			p.warnings = append(p.warnings, fmt.Sprintf(text, line, a))
		}
	}
	// A request has only ACLs of one rank, since each of them may fail alone.
	for _, sameRank := range kclient.GroupBy(added, rank) {
		p.addACLSteps(add, sameRank, aclsPerRequest, p.cluster.createACLs)
	}
	for _, sameRank := range kclient.GroupBy(removed, rank) {
		filters := maxACLComparisons / (len(p.have.acls) + len(added))
		p.addACLSteps(remove, sameRank, min(max(filters, 1), aclsPerRequest), p.cluster.deleteACLs)
	}
	if len(p.problems) > 0 {
		return
	}
	err := p.warnOfOpenTopics(after)
	if err == nil && len(added)+len(removed) > 0 {
		err = p.planAccess(after)
	}
	if err != nil {
		p.warnings = append(p.warnings, "cannot tell whose access changes: "+err.Error())
	}
}

// addACLSteps adds a step for each request. send returns the result of each ACL.
func (p *plan) addACLSteps(action string, acls []acl, perRequest int, send func([]acl) ([]error, error)) {
	for batch := range slices.Chunk(acls, perRequest) {
		var changes []change
		for _, a := range batch {
			changes = append(changes, p.aclChange(action, a))
		}
		p.addAccessStep(func() error {
			results, err := send(batch)
			if err != nil || len(results) != len(batch) {
				return cmp.Or(err, kclient.ErrIncomplete)
			}
			return firstFailure(changes, results)
		}, changes...)
	}
}

func (p *plan) aclChange(action string, a acl) change {
	return change{Action: action, Resource: "acl " + a.String(), line: p.want.acls[a]}
}

// check applies only to new ACLs, so that any export can be applied to its own cluster.
func (a acl) check() error {
	hosts, _ := netip.ParsePrefix(a.host)
	switch {
	case hosts.Addr().Is4In6() || strings.Contains(a.host, "%"):
		return errors.New("want a host without a zone, and an IPv4 range in IPv4 notation")
	case a.kind == kmsg.ACLResourceTypeCluster && a.name != clusterResource:
		return errors.New(`want "cluster: true"`)
	}
	return aclcheck.Check(a.creation(), "")
}

func (a acl) onCluster() bool { return a.kind == kmsg.ACLResourceTypeCluster }

// decidesAlter reports whether an ACL is about the caller's permission to change ACLs.
func (p *plan) decidesAlter(a acl) bool {
	return a.onCluster() && (a.principal == p.principal || a.principal == "User:*") &&
		(a.operation == kmsg.ACLOperationAlter || a.operation == kmsg.ACLOperationAll)
}

func (p *plan) grantsAlter(a acl) bool { return p.decidesAlter(a) && !a.denies() }

// checkLockout rejects a plan that removes the caller's ACLs, or leaves the caller unable to undo it.
func (p *plan) checkLockout(added, removed, after []acl) {
	if len(removed) == 0 && !slices.ContainsFunc(added, acl.onCluster) {
		return
	}
	if p.principal == "" {
		p.reject(0, "the changes to ACLs could lock you out, and only the broker knows the principal of your certificate or token: name it with --principal")
		return
	}
	if p.isSuperUser() {
		return
	}
	for _, a := range removed {
		if a.principal == p.principal && !a.denies() {
			p.reject(0, "--prune would remove your own ACL %s: add it to the file, or apply as another principal", a)
			return
		}
	}
	addsDenial := slices.ContainsFunc(added, func(a acl) bool { return p.decidesAlter(a) && a.denies() })
	// The first ACL on the cluster ends the effect of allow.everyone.if.no.acl.found.
	addsFirst := slices.ContainsFunc(added, acl.onCluster) && !slices.ContainsFunc(keys(p.have.acls), acl.onCluster)
	losesGrant := (addsFirst || slices.ContainsFunc(removed, p.grantsAlter)) && allows(p.have.operations, kmsg.ACLOperationAlter)
	// Only the broker knows the caller's address.
	keepsGrant := slices.ContainsFunc(after, func(a acl) bool { return p.grantsAlter(a) && a.host == "*" })
	if addsDenial || losesGrant && !keepsGrant {
		p.reject(0, "the ACLs could lock you out: allow %s to alter the cluster from any host", p.principal)
	}
}

// isSuperUser reports whether the caller is known to need no ACLs. Kafka hides the values of the authorizer's settings,
// but a permission that nothing else explains is evidence too.
func (p *plan) isSuperUser() bool {
	if p.have.everyBroker("super.users", func(list string) bool { return slices.Contains(strings.Split(list, ";"), p.principal) }) {
		return true
	}
	existing := keys(p.have.acls)
	mayBeOpen := len(p.have.brokers) == 0 || has(p.have.brokers[0], "allow.everyone.if.no.acl.found")
	return allows(p.have.operations, kmsg.ACLOperationAlter) && !slices.ContainsFunc(existing, p.grantsAlter) &&
		(!mayBeOpen || slices.ContainsFunc(existing, acl.onCluster))
}

func (c *cluster) createACLs(acls []acl) (results []error, err error) {
	req := &kmsg.CreateACLsRequest{}
	for _, a := range acls {
		req.Creations = append(req.Creations, a.creation())
	}
	resp, err := send[*kmsg.CreateACLsResponse](c, req)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Results {
		results = append(results, kclient.BrokerError(r.ErrorCode, r.ErrorMessage))
	}
	return results, nil
}

func (c *cluster) deleteACLs(acls []acl) (results []error, err error) {
	req := &kmsg.DeleteACLsRequest{}
	for _, a := range acls {
		req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{
			ResourceType: a.kind, ResourceName: &a.name, ResourcePatternType: a.pattern,
			Principal: &a.principal, Host: &a.host, Operation: a.operation, PermissionType: a.permission,
		})
	}
	resp, err := send[*kmsg.DeleteACLsResponse](c, req)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Results {
		results = append(results, kclient.BrokerError(r.ErrorCode, r.ErrorMessage))
	}
	return results, nil
}
