package cluster

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire/clientlist"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

func TestCommandsReachASeedThatNoBrokerLists(t *testing.T) {
	p := fake(t)
	p.fake.ControlKey(kmsg.DescribeConfigs.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		p.fake.KeepControl()
		resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
		resp.Resources = []kmsg.DescribeConfigsResponseResource{{Configs: []kmsg.DescribeConfigsResponseResourceConfig{{Name: "node.id"}}}}
		if req.(*kmsg.DescribeConfigsRequest).Resources[0].ResourceName != "7" {
			resp.Resources[0].ErrorCode = kerr.InvalidRequest.Code
		}
		return resp, nil, true
	})
	p.fake.ControlKey(kmsg.DescribeLogDirs.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		p.fake.KeepControl()
		if granted := clientlist.Grant(req.(*kmsg.DescribeLogDirsRequest)); granted != nil {
			clients := []clientlist.Client{{Identity: clientlist.Identity{ClientID: "checkout"}}}
			return clientlist.Complete(granted, func() []clientlist.Client { return clients }), nil, true
		}
		resp := req.ResponseKind().(*kmsg.DescribeLogDirsResponse)
		resp.Dirs = []kmsg.DescribeLogDirsResponseDir{{Dir: "/disk7"}}
		return resp, nil, true
	})
	for command, want := range map[string]string{"config": "node.id", "dirs": "/disk7", "clients": "checkout"} {
		if out := p.ok(command, "--node", "7"); !strings.Contains(out, want) {
			t.Errorf("%s printed %q, want %q", command, out, want)
		}
		p.refused(cli.ExitFailure, "see pawl cluster nodes", command, "--node", "8")
	}
	p.refused(cli.ExitFailure, "its metadata may be stale", "dirs", "purge", "--node", "7", "--yes")
}
