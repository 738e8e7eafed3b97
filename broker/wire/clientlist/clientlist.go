// Package clientlist is the protocol of pawl cluster clients. A tagged DescribeLogDirs request, which needs DESCRIBE on
// the cluster, asks a node for its clients. The node authorizes it, and its host, which has the connections, lists them.
package clientlist

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
)

const (
	tagSearch = wire.FirstTag + 230 // of a request, and of the response with which the node grants it
	tagList   = wire.FirstTag + 231
)

// The bounds of a node's list.
const (
	MaxClients   = 2000
	MaxNameBytes = 200
)

// Identity is what the connections of one client have in common. A field is empty until a request has revealed it.
type Identity struct {
	Address  string `json:"address"`
	User     string `json:"user"`
	ClientID string `json:"client_id"`
	Software string `json:"software"`
	Version  string `json:"version"`
	Listener string `json:"listener"`
}

func (id Identity) fields() []string {
	return []string{id.Address, id.User, id.ClientID, id.Software, id.Version, id.Listener}
}

// Client is the open connections of one identity, with their traffic since they were opened.
type Client struct {
	Identity
	Connections int   `json:"connections"`
	Requests    int64 `json:"requests"`
	BytesIn     int64 `json:"bytes_in"`
	BytesOut    int64 `json:"bytes_out"`
}

// List is one node's clients. Omitted counts those beyond MaxClients.
type List struct {
	Clients []Client `json:"clients"`
	Omitted int      `json:"omitted"`
}

// Merge adds up the entries of each identity, and sorts them by connections and then traffic, highest first.
func Merge(entries []Client) []Client {
	merged, index := []Client{}, map[Identity]int{}
	for _, e := range entries {
		if _, ok := index[e.Identity]; !ok {
			index[e.Identity] = len(merged)
			merged = append(merged, Client{Identity: e.Identity})
		}
		c := &merged[index[e.Identity]]
		c.Connections += e.Connections
		c.Requests += e.Requests
		c.BytesIn += e.BytesIn
		c.BytesOut += e.BytesOut
	}
	slices.SortStableFunc(merged, func(a, b Client) int {
		return cmp.Or(b.Connections-a.Connections, cmp.Compare(b.BytesIn+b.BytesOut, a.BytesIn+a.BytesOut),
			slices.Compare(a.fields(), b.fields()))
	})
	return merged
}

// Request asks for the clients that have search in a field of their identity, ignoring case.
func Request(search string) *kmsg.DescribeLogDirsRequest {
	req := &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{}}
	req.UnknownTags.Set(tagSearch, []byte(search))
	return req
}

// Grant returns the node's response to an authorized Request, or nil for any other request.
func Grant(req *kmsg.DescribeLogDirsRequest) *kmsg.DescribeLogDirsResponse {
	search, ok := wire.GetTagBytes(&req.UnknownTags, tagSearch)
	if !ok {
		return nil
	}
	resp := &kmsg.DescribeLogDirsResponse{Version: req.Version}
	resp.UnknownTags.Set(tagSearch, slices.Clone(search[:min(len(search), MaxNameBytes)]))
	return resp
}

// Complete returns the response to send in place of resp. If that is from Grant, it has the list. connections is called
// only when the response is encoded, so the work is off the event loop, and a response that waits takes no memory.
func Complete(resp *kmsg.DescribeLogDirsResponse, connections func() []Client) kmsg.Response {
	if search, ok := wire.GetTagBytes(&resp.UnknownTags, tagSearch); ok {
		return lazyResponse{resp, strings.ToLower(string(search)), connections}
	}
	return resp
}

type lazyResponse struct {
	*kmsg.DescribeLogDirsResponse
	search      string
	connections func() []Client
}

func (r lazyResponse) AppendTo(b []byte) []byte {
	matches := func(field string) bool { return strings.Contains(strings.ToLower(field), r.search) }
	differs := func(c Client) bool { return !slices.ContainsFunc(c.fields(), matches) }
	clients := Merge(slices.DeleteFunc(r.connections(), differs))
	listed := min(len(clients), MaxClients)
	encoded, _ := json.Marshal(List{clients[:listed], len(clients) - listed}) // it has only strings and integers
	resp := kmsg.DescribeLogDirsResponse{Version: r.Version}
	resp.UnknownTags.Set(tagList, encoded)
	return resp.AppendTo(b)
}

// Parse returns the list in the response to a Request.
func Parse(resp *kmsg.DescribeLogDirsResponse) (list List, err error) {
	encoded, ok := wire.GetTagBytes(&resp.UnknownTags, tagList)
	if !ok {
		return list, cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errors.New("only pawl after 0.5.0 lists its clients"))
	}
	err = json.Unmarshal(encoded, &list)
	return list, err
}
