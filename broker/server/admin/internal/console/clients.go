package console

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire/clientlist"
)

type connectedClient struct {
	Address     string `json:"address"`
	User        string `json:"user"`
	ClientID    string `json:"clientId"`
	Software    string `json:"software"`
	Version     string `json:"version"`
	Listener    string `json:"listener"`
	Connections int    `json:"connections"`
	Requests    int64  `json:"requests"`
	BytesIn     int64  `json:"bytesIn"`
	BytesOut    int64  `json:"bytesOut"`
}

// listClients is the endpoint that lists the clients of all brokers.
func listClients(r *request) (any, error) {
	var all []clientlist.Client
	newRequest := func() kmsg.Request { return clientlist.Request(r.query.Get("search")) }
	for node, resp := range broadcast[*kmsg.DescribeLogDirsResponse](r, newRequest) {
		list, err := clientlist.Parse(resp)
		if err != nil {
			r.warn("node %d did not list its clients: %v", node, err)
		} else if list.Omitted > 0 {
			r.warn("node %d has %d more clients; search to narrow the list", node, list.Omitted)
		}
		all = append(all, list.Clients...)
	}
	return mapPage(paginate(&r.query, clientlist.Merge(all)), func(c clientlist.Client) connectedClient {
		return connectedClient{
			c.Address, c.User, c.ClientID, c.Software, c.Version, c.Listener,
			c.Connections, c.Requests, c.BytesIn, c.BytesOut,
		}
	}), nil
}
