package clientlist

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestListIsBoundedAndSearchReachesTheRest(t *testing.T) {
	connections := func() (all []Client) {
		for i := range MaxClients + 5 {
			all = append(all, Client{Identity: Identity{ClientID: fmt.Sprint("App", i)}, Connections: 1, BytesIn: int64(i)})
		}
		return append(all, all[1])
	}
	list := func(search string) List {
		req, resp := Request(search), &kmsg.DescribeLogDirsResponse{Version: 4}
		req.Version = resp.Version
		if err := resp.ReadFrom(Complete(Grant(req), connections).AppendTo(nil)); err != nil {
			t.Fatal(err)
		}
		l, err := Parse(resp)
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	all := list("")
	if len(all.Clients) != MaxClients || all.Omitted != 5 {
		t.Errorf("%d listed and %d omitted", len(all.Clients), all.Omitted)
	}
	if want := (Client{Identity: Identity{ClientID: "App1"}, Connections: 2, BytesIn: 2}); all.Clients[0] != want {
		t.Errorf("the first is %v, want %v", all.Clients[0], want)
	}
	if found := list("aPP0"); len(found.Clients) != 1 {
		t.Errorf("found %v", found)
	}
	if _, err := Parse(&kmsg.DescribeLogDirsResponse{}); err == nil {
		t.Error("an older node's response passes as an empty list")
	}
}
