package console

import (
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/access/authorizer"
)

// This file has the endpoints that list users and ACLs. They show no salts or keys.

type user struct {
	Principal  string   `json:"principal"`
	Mechanisms []string `json:"mechanisms"` // of its SCRAM credentials
	ACLs       int      `json:"acls"`
}

// listUsers lists the principals that have SCRAM credentials or ACLs.
func listUsers(r *request) (any, error) {
	users := map[string]*user{}
	ensure := func(principal string) *user {
		if users[principal] == nil {
			users[principal] = &user{Principal: principal, Mechanisms: []string{}}
		}
		return users[principal]
	}
	for c := range r.image.SCRAMCredentials() {
		u := ensure("User:" + c.User)
		u.Mechanisms = append(u.Mechanisms, c.Mechanism.String())
	}
	for acl := range r.image.ACLs().All() {
		ensure(acl.Principal).ACLs++
	}
	var matching []*user
	for _, principal := range slices.Sorted(maps.Keys(users)) {
		if r.query.matchesSearch(principal) {
			matching = append(matching, users[principal])
		}
	}
	return paginate(&r.query, matching), nil
}

type aclEntry struct {
	Principal    string `json:"principal"`
	Host         string `json:"host"`
	Permission   string `json:"permission"`
	Operation    string `json:"operation"`
	ResourceType string `json:"resourceType"`
	PatternType  string `json:"patternType"`
	Resource     string `json:"resource"`
}

// listACLs lists ACLs by resource. With the parameter "principal" it lists those that apply to that principal,
// which include those of User:*.
func listACLs(r *request) (any, error) {
	if !authorizer.New(r.node.Identity().Config).Enabled() {
		r.warn("this node enforces no ACLs, because authorizer.class.name is not set")
	}
	principal := r.query.Get("principal")
	var entries []aclEntry
	for acl := range r.image.ACLs().All() {
		applies := principal == "" || acl.Principal == principal || acl.Principal == "User:*"
		if applies && (r.query.matchesSearch(acl.Principal) || r.query.matchesSearch(acl.Name)) {
			entries = append(entries, aclEntry{
				Principal:    acl.Principal,
				Host:         acl.Host,
				Permission:   acl.Permission.String(),
				Operation:    acl.Operation.String(),
				ResourceType: acl.Resource.String(),
				PatternType:  acl.Pattern.String(),
				Resource:     acl.Name,
			})
		}
	}
	return paginate(&r.query, entries), nil
}
