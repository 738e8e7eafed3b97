package wire

import (
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// A TrashRequest travels like a BalanceRequest, in an AlterPartitionReassignments request without topics. So a change
// needs ALTER on the cluster, and a broker without the feature does nothing.

// TrashAction is what a TrashRequest asks of the controller.
type TrashAction string

// The actions.
const (
	TrashList     TrashAction = "list"
	TrashUndelete TrashAction = "undelete"
	TrashPurge    TrashAction = "purge"
	// TrashReplace is TrashUndelete, and moves a topic that has the name to the trash in the same change.
	TrashReplace TrashAction = "replace"
)

// TrashRequest lists the trash, or takes one topic out of it.
type TrashRequest struct {
	Action TrashAction `json:"action"`
	// Topic is the name in the trash. It includes the id, so a repeated request cannot affect another topic.
	Topic string `json:"topic,omitempty"`
	As    string `json:"as,omitempty"` // the name after an undelete
}

// TrashListing is the response to a TrashRequest. Only that to TrashList has Off and Topics.
type TrashListing struct {
	Off    string         `json:"off,omitempty"` // why deletions are final, if they are
	Topics []TrashedTopic `json:"topics"`        // sorted by name, and then from the first deleted to the last
	// Effects are the sentences of package impact about a purge or an undelete.
	Effects []string `json:"effects,omitempty"`
}

// TrashedTopic is a topic in the trash. Its times are in milliseconds since 1970, or 0 if they are not known yet.
type TrashedTopic struct {
	Topic      string `json:"topic"`
	TrashName  string `json:"trash_name"`
	Partitions int32  `json:"partitions"`
	DeletedAt  int64  `json:"deleted_ms"`
	ExpiresAt  int64  `json:"expires_ms"`
}

const maxTrashRequestBytes = 1 << 10

// Request returns the Kafka request that carries r.
func (r TrashRequest) Request() *kmsg.AlterPartitionAssignmentsRequest {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	setJSON(&req.UnknownTags, tagTrash, r)
	return req
}

// Response returns the response to req that carries l.
func (l TrashListing) Response(req kmsg.Request) kmsg.Response {
	resp := kmsg.NewPtrAlterPartitionAssignmentsResponse()
	resp.Version = req.GetVersion()
	setJSON(&resp.UnknownTags, tagTrash, l)
	return resp
}

// TrashRequestOf returns the TrashRequest in a request, or nil if there is none. It rejects a request that asks for
// anything else too, which might need another permission.
func TrashRequestOf(req *kmsg.AlterPartitionAssignmentsRequest) (*TrashRequest, error) {
	text, ok := GetTagBytes(&req.UnknownTags, tagTrash)
	if !ok {
		return nil, nil
	}
	r := &TrashRequest{}
	_, balances := GetTagBytes(&req.UnknownTags, tagBalance)
	if balances || len(req.Topics) > 0 || len(text) > maxTrashRequestBytes || json.Unmarshal(text, r) != nil {
		return nil, fmt.Errorf("%w: malformed or too long request to the trash", metadata.ErrInvalidRequest)
	}
	return r, nil
}

// TrashListingOf returns the listing in a successful response. It returns false if the cluster has no trash.
func TrashListingOf(resp *kmsg.AlterPartitionAssignmentsResponse) (l TrashListing, ok bool) {
	text, ok := GetTagBytes(&resp.UnknownTags, tagTrash)
	ok = ok && json.Unmarshal(text, &l) == nil
	return l, ok
}
