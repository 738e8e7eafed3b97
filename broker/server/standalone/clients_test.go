package standalone

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire/clientlist"
)

func TestIPQuotaRejectsABurstOfConnections(t *testing.T) {
	b := startSecure(t, secureConfig(t, props{}, "PLAINTEXT"))
	admin := kadm.NewClient(secureClient(t, b, nil, b.ClientOptions()...))
	set := func(ip *string, rate int) {
		_, err := admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "ip", Name: ip}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "connection_creation_rate", Value: float64(rate)}},
		}})
		if err != nil {
			t.Fatal(err)
		}
		waitUntil(t, "the quota", func() bool { return b.limits.addressRate("127.0.0.1") == rate })
	}
	set(nil, 1000)
	set(new("::ffff:127.0.0.1"), 1)
	for range 50 {
		silentConn(t, b.ListenerAddr("PLAINTEXT"))
	}
	waitUntil(t, "a rejection", func() bool { return statsOf(b, "PLAINTEXT").Rejected > 0 })
}

func TestClientsAreListedWhileConnected(t *testing.T) {
	b := startSecure(t, secureConfig(t, props{}, "PLAINTEXT"))
	id := strings.Repeat("x", 255)
	app := secureClient(t, b, nil, kgo.SeedBrokers(b.ListenerAddr("PLAINTEXT")), kgo.ClientID(id),
		kgo.SoftwareNameAndVersion("billing", "1.2"))
	if err := app.Ping(t.Context()); err != nil {
		t.Fatal(err)
	}
	admin := secureClient(t, b, nil, b.ClientOptions()...)
	list := func() []clientlist.Client {
		resp, err := admin.SeedBrokers()[0].Request(t.Context(), clientlist.Request("billing"))
		if err != nil {
			t.Fatal(err)
		}
		l, err := clientlist.Parse(resp.(*kmsg.DescribeLogDirsResponse))
		if err != nil {
			t.Fatal(err)
		}
		return l.Clients
	}
	got := list()[0]
	want := clientlist.Identity{
		Address: "127.0.0.1", User: "User:ANONYMOUS", ClientID: id[:clientlist.MaxNameBytes],
		Software: "billing", Version: "1.2", Listener: "PLAINTEXT",
	}
	if got.Identity != want {
		t.Errorf("got %v, want %v", got.Identity, want)
	}
	if min(got.Requests, got.BytesIn, got.BytesOut) == 0 {
		t.Errorf("traffic is missing from %v", got)
	}
	app.Close()
	waitUntil(t, "the client to disappear", func() bool { return len(list()) == 0 })
}
