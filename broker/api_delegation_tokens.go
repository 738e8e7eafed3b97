package broker

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/delegation"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
)

func init() { registerHandler(handleDescribeTokens) }

// tokenItems is the cost of authorizing and describing a token, in the items of a component.Budget.
const tokenItems = 5

// handleDescribeTokens lists the delegation tokens that one of req.Owners owns, has requested or may renew, or all if that
// is null. It works in slices, on the tokens and ACLs as of the request's arrival. The client's connection adds the HMACs.
func handleDescribeTokens(rt *router, r *Request, req *kmsg.DescribeDelegationTokenRequest) {
	if err := delegation.CheckRequest(req, r.Principal, rt.cfg.Broker); err != nil {
		rt.node.Fail(r.ref(), err)
		return
	}
	wanted := map[string]bool{}
	for _, o := range req.Owners {
		wanted[o.PrincipalType+":"+o.PrincipalName] = true
	}
	isWanted := func(principal string) bool { return req.Owners == nil || wanted[principal] }
	removeDenied := rt.admission.ACLs.TakeListFilter(r.Caller)
	tokens := slices.Collect(rt.node.Image().DelegationTokens())
	resp := &kmsg.DescribeDelegationTokenResponse{Version: req.Version}

	var nextSlice func(partition.EventTime, *partition.Output)
	nextSlice = func(partition.EventTime, *partition.Output) {
		var part kmsg.DescribeDelegationTokenResponse
		count := min(len(tokens), 1+cmp.Or(rt.cfg.SliceItems, component.DefaultSliceItems)/tokenItems)
		for _, t := range tokens[:count] {
			if isWanted(t.Owner) || isWanted(t.Requester) || slices.ContainsFunc(t.Renewers, isWanted) {
				part.TokenDetails = append(part.TokenDetails, describeToken(t))
			}
		}
		removeDenied(&part)
		resp.TokenDetails = append(resp.TokenDetails, part.TokenDetails...)
		if tokens = tokens[count:]; len(tokens) > 0 {
			rt.tasks.Continue(rt.node.EventTime(), nextSlice)
		} else {
			rt.node.Reply(r.Caller, resp)
		}
	}
	nextSlice(rt.node.EventTime(), rt.node.Output)
}

func describeToken(t *metadata.DelegationToken) kmsg.DescribeDelegationTokenResponseTokenDetail {
	d := kmsg.DescribeDelegationTokenResponseTokenDetail{
		TokenID: t.ID, IssueTimestamp: int64(t.Issued), ExpiryTimestamp: int64(t.Expires), MaxTimestamp: int64(t.MaxExpires),
		Renewers: make([]kmsg.DescribeDelegationTokenResponseTokenDetailRenewer, len(t.Renewers)),
	}
	d.PrincipalType, d.PrincipalName, _ = strings.Cut(t.Owner, ":")
	d.TokenRequesterPrincipalType, d.TokenRequesterPrincipalName, _ = strings.Cut(t.Requester, ":")
	for i, renewer := range t.Renewers {
		d.Renewers[i].PrincipalType, d.Renewers[i].PrincipalName, _ = strings.Cut(renewer, ":")
	}
	return d
}
