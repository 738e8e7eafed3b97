package controller

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/access/scram"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// The administration of SCRAM credentials (KIP-554).

func init() {
	handle((*Controller).alterSCRAMCredentials)
	handleView((*View).describeSCRAMCredentials)
}

var (
	errUserTwice    = fmt.Errorf("%w: the user occurs more than once in the request", wire.ErrDuplicateResource)
	errNoCredential = fmt.Errorf("%w: the user has no such SCRAM credential", wire.ErrResourceNotFound)
)

// alterSCRAMCredentials makes one change per user. As in Kafka, a second one fails both,
// even if it is for the other mechanism.
func (c *Controller) alterSCRAMCredentials(m metadata.Image, req *kmsg.AlterUserSCRAMCredentialsRequest) Result {
	if err := requireOperationsLevel(m); err != nil {
		return Result{Response: wire.ErrorResponse(req, err)}
	}
	var changes []*metadata.SCRAMCredential
	outcome := map[string]error{}
	// add keeps each user's first change, with its validation error, if any, in outcome. A second change is
	// dropped, and fails the first unless that has already failed.
	add := func(change metadata.SCRAMCredential, err error) {
		if earlier, twice := outcome[change.User]; !twice {
			changes, outcome[change.User] = append(changes, &change), err
		} else if earlier == nil {
			outcome[change.User] = errUserTwice
		}
	}
	for _, d := range req.Deletions {
		change := metadata.SCRAMCredential{User: d.Name, Mechanism: metadata.SCRAMMechanism(d.Mechanism)}
		err := scram.CheckUser(change.User, change.Mechanism)
		if _, ok := m.SCRAMCredential(change.User, change.Mechanism); err == nil && !ok {
			err = errNoCredential
		}
		add(change, err)
	}
	for _, u := range req.Upsertions {
		add(scram.NewCredential(u.Name, metadata.SCRAMMechanism(u.Mechanism), u.Iterations, u.Salt, u.SaltedPassword))
	}
	resp := req.ResponseKind().(*kmsg.AlterUserSCRAMCredentialsResponse)
	var records []metadata.Record
	for _, change := range changes {
		err := outcome[change.User]
		if err == nil {
			records = append(records, change)
		}
		resp.Results = append(resp.Results, kmsg.AlterUserSCRAMCredentialsResponseResult{User: change.User, ErrorCode: wire.Code(err), ErrorMessage: wire.Message(err)})
	}
	return c.atomically(m, req, resp, records)
}

// describeSCRAMCredentials returns the mechanisms and iterations of the named users, or of all.
func (v *View) describeSCRAMCredentials(req *kmsg.DescribeUserSCRAMCredentialsRequest) *kmsg.DescribeUserSCRAMCredentialsResponse {
	var users []string
	times := map[string]int{}
	for _, u := range req.Users {
		if times[u.Name]++; times[u.Name] == 1 {
			users = append(users, u.Name)
		}
	}
	if len(req.Users) == 0 {
		for c := range v.Image.SCRAMCredentials() {
			users = append(users, c.User)
		}
	}
	resp := req.ResponseKind().(*kmsg.DescribeUserSCRAMCredentialsResponse)
	// The image lists a user's credentials together, one per mechanism, so Compact leaves each user once.
	for _, user := range slices.Compact(users) {
		result, err := kmsg.DescribeUserSCRAMCredentialsResponseResult{User: user}, errNoCredential
		for _, mechanism := range [...]metadata.SCRAMMechanism{metadata.SCRAMSHA256, metadata.SCRAMSHA512} {
			if c, ok := v.Image.SCRAMCredential(user, mechanism); ok {
				info := kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo{Mechanism: int8(mechanism), Iterations: c.Iterations}
				result.CredentialInfos, err = append(result.CredentialInfos, info), nil
			}
		}
		if times[user] > 1 {
			result.CredentialInfos, err = nil, errUserTwice
		}
		result.ErrorCode, result.ErrorMessage = wire.Code(err), wire.Message(err)
		resp.Results = append(resp.Results, result)
	}
	return resp
}
