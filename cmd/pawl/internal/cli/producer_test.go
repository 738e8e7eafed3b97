package cli

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestProduceDescribesConfigsOnlyIfNeededAndAllowed(t *testing.T) {
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"), kfake.EnableSASL(), kfake.EnableACLs(),
		kfake.Superuser("PLAIN", "admin", "secret"), kfake.User("PLAIN", "writer", "secret"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var describes atomic.Int32
	c.ControlKey(kmsg.DescribeConfigs.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		describes.Add(1)
		return nil, nil, false
	})
	run := func(user, in, line string) {
		t.Helper()
		pawl{t, c.ListenAddrs()[0]}.ok(in, strings.Fields(line+" -X security.protocol=SASL_PLAINTEXT -X sasl.password=secret -X sasl.username="+user)...)
	}
	many := strings.Repeat("a line\n", 1000)
	run("admin", "", "acl create --principal User:writer --producer --topic t")
	describes.Store(0)
	run("admin", "a\n", "produce t")
	run("writer", many, "produce t")
	if n := describes.Load(); n != 0 {
		t.Errorf("got %d DescribeConfigs requests, want none", n)
	}
	run("admin", "", "topic config t --set max.message.bytes=1000")
	run("admin", many, "produce t")
	if describes.Load() == 0 {
		t.Error("the batches were sized without the topic's limit")
	}
	asWriter := strings.Fields("produce t --records -X security.protocol=SASL_PLAINTEXT -X sasl.password=secret -X sasl.username=writer")
	code, _, stderr := pawl{t, c.ListenAddrs()[0]}.run(`{"value":"old","timestamp":1}`, asWriter...)
	if code != ExitOK || !strings.Contains(stderr, "needs DESCRIBE_CONFIGS") {
		t.Errorf("an old record whose retention is unknown: exit %d, %s", code, stderr)
	}
}

func TestProduceFindsTagAnywhere(t *testing.T) {
	p := cluster(t)
	p.ok("", "topic", "create", "t", "--partitions", "1")
	const values = `{"a":{"pawl_record":1}}` + "\n" + `{"a":"pawl_record"}` + "\n" + `["pawl_record"]` + "\n"
	p.ok(values+` { "headers": [{"key":"h"}], "key": "k", "pawl_record": 1, "value": "v" }`, "produce", "t", "--json")
	if got := p.ok("", "consume", "t", "--until-end"); got != values+"v\n" {
		t.Errorf("got %q", got)
	}
}

func TestProduceSaysWhatAFieldWants(t *testing.T) {
	p := cluster(t)
	p.ok("", "topic", "create", "t", "--partitions", "1")
	const advised = `"value":"{\"id\":7}"`
	for line, want := range map[string]string{
		`{"value":{"id":7}}`: "value is a JSON object, want a string or null; write JSON as a string, as in " + advised,
		`{"key":7}`:          "want a string or null", `{"headers":{}}`: "want a list", `{"timestamp":"now"}`: "want an integer", `[]`: "not a single JSON object",
	} {
		if code, _, err := p.run(line, "produce", "t", "--records"); code != ExitFailure || !strings.Contains(err, want) {
			t.Errorf("%s: exit %d, %q; want %q", line, code, err, want)
		}
	}
	p.ok("{"+advised+"}", "produce", "t", "--records")
	if got := p.ok("", "consume", "t", "--until-end"); got != `{"id":7}`+"\n" {
		t.Errorf("got %q", got)
	}
}

func TestProduceExplainsARejectedAutoCreation(t *testing.T) {
	p, _ := startWithACLs(t, "pawl.topic.policy.min.replication.factor=2")
	if _, _, errs := p.run("a", "produce", "new"); !strings.Contains(errs, "break a policy") {
		t.Errorf("produce prints %q", errs)
	}
	if _, _, errs := p.run("", "topic", "create", "new"); !strings.Contains(errs, "min.replication.factor is 2") {
		t.Errorf("the advised command prints %q", errs)
	}
}
