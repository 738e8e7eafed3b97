//go:build outages && linux

package outages

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestOtherClients prints the outages of the clients that TestOutages lacks, each under the fault that it is sensitive to.
func TestOtherClients(t *testing.T) {
	tb := newTable(t, "fault", "system", "client", "outage, s", "exits with an error")
	for _, s := range choose[system](t, *commitModes, "isr", "quorum") {
		tb.comparedRow("link", s, func(t *testing.T) { measureRelayedRequests(t, s) })
		tb.comparedRow("controller-paused", s, func(t *testing.T) { measureKcatWithoutController(t, s) })
	}
}

func measureRelayedRequests(t *testing.T, s system) {
	b := startTestbed(t, s, "", "pawl.registry.listen=0.0.0.0:"+registryPort, "share.coordinator.state.topic.num.partitions=3")
	b.createTopic(inputTopic, b.victim)
	b.startProbe(pace, valueBytes)
	registry := b.startSchemaWriters()
	// A share partition's coordinator depends on the random topic id. Among so many, some lie across the link.
	var shareGroups []stream
	for i := range 6 {
		shareGroups = append(shareGroups, b.startShareConsumer(fmt.Sprint("share-", i)))
	}
	b.events.awaitProgress(t, append(shareGroups, registry)...)
	b.reassign("__pawl_schemas", 0, fmt.Sprintf("%d,%d,%d", b.victim, b.bystander, b.controller))
	b.restoreLeaders()
	cutFromBystander(b)
	b.measureStreams("link", s, map[string][]stream{"registry": {registry}, "share groups": shareGroups})
}

func measureKcatWithoutController(t *testing.T, s system) {
	b := startTestbed(t, s, "", dedicatedController)
	run(t, b.pawl("topic", "create", inputTopic, "--partitions", fmt.Sprint(partitions), "--replication-factor", "2").Args...)
	for p := range partitions {
		b.reassign(inputTopic, p, fmt.Sprintf("%d,%d", b.victim, b.bystander))
	}
	run(t, b.pawl("cluster", "leaders", "--rebalance").Args...)
	kcat := b.startKcatProducers()
	b.events.awaitProgress(t, kcat)
	must(t, b.node(b.controller).Signal(syscall.SIGSTOP))
	b.measureStreams("controller-paused", s, map[string][]stream{"kcat": {kcat}})
}

const registryPort = "8081"

// measureStreams reports the longest outage of each client from now on.
func (b *testbed) measureStreams(name string, s system, clients map[string][]stream) {
	const observed = 35 * time.Second
	started()
	start := time.Now()
	time.Sleep(observed)
	c := costs{}
	for client, streams := range clients {
		var longest outage
		for _, stream := range streams {
			if o := b.events.longestOutage(stream, start, time.Now()); o.length > longest.length {
				longest = o
			}
		}
		c.add("seconds without "+client, longest.length.Seconds(), outageNoiseSeconds)
		exits := len(b.events.list(stream{client, failed}))
		c.add("exits of "+client, float64(exits), 0)
		report(name, string(s), client, longest.String(), fmt.Sprint(exits))
	}
	c.report(b.t)
}

func (b *testbed) reassign(topic string, partition int, replicas string) {
	run(b.t, b.pawl("cluster", "move", topic, fmt.Sprint(partition), "--to", replicas).Args...)
}

// startKcatProducers keeps running kcat, as a script would, with the bystander as its only bootstrap broker. kcat exits
// when it has no connection left.
func (b *testbed) startKcatProducers() stream {
	s := stream{"kcat", acked}
	for p := range partitions {
		go func() {
			for range time.Tick(pace) {
				cmd := clientHost.command("kcat", "-P", "-b", b.node(b.bystander).Addr, "-t", inputTopic, "-p", fmt.Sprint(p))
				cmd.Stdin = strings.NewReader("value\n")
				if err := cmd.Run(); err != nil {
					b.events.add(stream{"kcat", failed}, p, "")
				} else {
					b.events.add(s, p, "")
				}
			}
		}()
	}
	return s
}

// startShareConsumer returns the stream of the acknowledgements that the brokers have confirmed.
func (b *testbed) startShareConsumer(group string) stream {
	s := stream{group, committed}
	client := b.newClient(kgo.ShareGroup(group), kgo.ConsumeTopics(inputTopic), kgo.FetchMaxWait(pace),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			for _, r := range results {
				if r.Err == nil {
					b.events.add(s, int(r.Partition), "")
				}
			}
		}))
	go func() {
		for {
			client.PollFetches(context.Background()) // accepts the records of the previous poll
		}
	}()
	return s
}

// startSchemaWriters registers schemas through each node. In the stream, the nodes take the place of partitions.
func (b *testbed) startSchemaWriters() stream {
	s := stream{"registry", acked}
	client := &http.Client{Timeout: adminTimeout, Transport: &http.Transport{}}
	for i, h := range nodeHosts {
		go func() {
			for now := range time.Tick(pace) {
				url := fmt.Sprintf("http://%s:%s/subjects/%v-%d/versions", h.ip(), registryPort, h, now.Unix())
				resp, err := client.Post(url, "application/json", strings.NewReader(`{"schema": "\"int\""}`))
				if err != nil {
					continue
				}
				resp.Body.Close()
				if resp.StatusCode == http.StatusOK {
					b.events.add(s, i, "")
				}
			}
		}()
	}
	return s
}
