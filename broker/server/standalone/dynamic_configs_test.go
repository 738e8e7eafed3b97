package standalone_test

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/server/standalone"
)

// startConfigurable starts a broker and returns one connection to it.
func startConfigurable(t *testing.T) (*standalone.Broker, *kgo.Broker) {
	b := start(t, t.TempDir())
	t.Cleanup(func() { b.Shutdown() })
	return b, client(t, b).SeedBrokers()[0]
}

func setConfig(kind kmsg.ConfigResourceType, name, key, value string) kmsg.IncrementalAlterConfigsRequestResource {
	configs := []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}
	return kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name, Configs: configs}
}

// alterConfigs returns the error code of each resource.
func alterConfigs(t *testing.T, conn *kgo.Broker, resources ...kmsg.IncrementalAlterConfigsRequestResource) (codes []int16) {
	t.Helper()
	resp, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: resources}).RequestWith(t.Context(), conn)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range resp.Resources {
		codes = append(codes, r.ErrorCode)
	}
	return codes
}

func TestLoggerAndGroupAreAlteredInOneRequest(t *testing.T) {
	b, conn := startConfigurable(t)
	if b.Logger().Enabled(t.Context(), slog.LevelDebug) {
		t.Fatal("debug lines are logged from the start")
	}
	codes := alterConfigs(t, conn,
		setConfig(kmsg.ConfigResourceTypeBrokerLogger, "2", "root", "ERROR"),
		setConfig(kmsg.ConfigResourceTypeGroupConfig, "g", "consumer.heartbeat.interval.ms", "7000"),
		setConfig(kmsg.ConfigResourceTypeBrokerLogger, "1", "root", "DEBUG"),
		setConfig(kmsg.ConfigResourceTypeTopic, "missing", "retention.ms", "1"))
	if want := []int16{kerr.InvalidRequest.Code, 0, 0, kerr.UnknownTopicOrPartition.Code}; !slices.Equal(codes, want) {
		t.Fatalf("error codes %v, want %v", codes, want)
	}
	if !b.Logger().With("key", "value").Enabled(t.Context(), slog.LevelDebug) {
		t.Error("debug lines are not logged at level DEBUG")
	}
	described, err := (&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBrokerLogger, ResourceName: "1"},
		{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g", ConfigNames: []string{"consumer.heartbeat.interval.ms"}},
	}}).RequestWith(t.Context(), conn)
	if err != nil || *described.Resources[0].Configs[0].Value != "DEBUG" || *described.Resources[1].Configs[0].Value != "7000" {
		t.Errorf("described %+v, %v", described, err)
	}
	listed, err := new(kmsg.ListConfigResourcesRequest).RequestWith(t.Context(), conn)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, r := range listed.ConfigResources {
		got = append(got, fmt.Sprint(r.Type, ":", r.Name))
	}
	if want := []string{"32:g", "8:1", "4:1"}; !slices.Equal(got, want) {
		t.Errorf("listed %v, want %v", got, want)
	}
}

func TestMaxConnectionsIsDynamic(t *testing.T) {
	b, conn := startConfigurable(t)
	accepts := func() bool {
		c, err := net.Dial("tcp", b.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, new(kmsg.ApiVersionsRequest), 0))
		_, err = io.ReadFull(c, make([]byte, 4))
		return err == nil
	}
	for _, limit := range []string{"1", "100"} {
		if codes := alterConfigs(t, conn, setConfig(kmsg.ConfigResourceTypeBroker, "", "max.connections", limit)); codes[0] != 0 {
			t.Fatalf("error code %d", codes[0])
		}
		// The listener sees the image of the last finished step, which this request follows.
		if _, err := conn.Request(t.Context(), kmsg.NewPtrListConfigResourcesRequest()); err != nil {
			t.Fatal(err)
		}
		if got, want := accepts(), limit != "1"; got != want {
			t.Errorf("with max.connections=%s a second connection is accepted: %v", limit, got)
		}
	}
}
