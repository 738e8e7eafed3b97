package backup

// This file selects the ACLs that a restore adds before any record, so that a principal whom the backup excludes cannot
// read a topic while its restore runs or is interrupted.

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata/impact"
)

// restrictions are the ACLs of a backup that may take away access to the restored topics and groups.
type restrictions struct {
	early []ACL
	// lateFor has the resources whose restrictions could stop the restore itself, and so come with the other ACLs.
	lateFor []string
}

// planRestrictions selects among the ACLs that the restore adds. change has the cluster's settings and ACLs.
func (r *restoration) planRestrictions(change impact.AccessChange, added []ACL, restored []impact.Resource) (restrictions, error) {
	// With this setting, a resource's first ACL excludes everyone else.
	grantsRestrict := strings.EqualFold(change.Settings["allow.everyone.if.no.acl.found"], "true")
	acls, _ := split(added, func(a ACL) bool {
		return (grantsRestrict || a.Permission == kmsg.ACLPermissionTypeDeny) && slices.ContainsFunc(restored, a.matches)
	})
	if len(acls) == 0 {
		return restrictions{}, nil
	}
	// An unknown caller is taken for a super user if there is one, as the manual asks, and otherwise for any principal.
	caller := r.options.Principal
	if caller == "" && change.Settings["super.users"] != "" {
		return restrictions{early: acls}, nil
	}
	change.After, change.Principals = slices.Concat(change.Before, toMetadata(acls)), []string{cmp.Or(caller, "User:*")}
	effects, err := change.Effects(restored)
	isLate := map[string]bool{}
	for _, e := range effects {
		if !e.Gains && (caller == "" || e.Principal == caller) {
			for _, name := range e.Resources {
				isLate[name] = true
			}
		}
	}
	late, _ := split(restored, func(resource impact.Resource) bool { return isLate[resource.String()] })
	held, early := split(acls, func(a ACL) bool { return slices.ContainsFunc(late, a.matches) })
	p := restrictions{early: early}
	for _, resource := range restored { // a wildcard that is held back for one resource is missing on all
		if slices.ContainsFunc(held, func(a ACL) bool { return a.matches(resource) }) {
			p.lateFor = append(p.lateFor, resource.String())
		}
	}
	return p, err
}

func (p restrictions) warnings() []string {
	if len(p.lateFor) == 0 {
		return nil
	}
	return []string{"until the restore ends, clients can use " + strings.Join(p.lateFor, ", ") +
		" without the backup's ACLs, which could stop the restore itself; run it as a super user to restore those first"}
}

// restoreRestrictions plans again, since the cluster may have come into use before the plan was confirmed.
func (r *restoration) restoreRestrictions(topo *topology) error {
	p, err := r.planAccess(topo)
	if err != nil {
		return err
	}
	return r.client.addACLs(p.restrictions.early)
}
