//go:build interop

package interop

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

const schemasTopic = "__pawl_schemas"

var schemaFormats = []string{"avro", "protobuf", "json"}

// registryCluster is three nodes, each with the schema registry.
type registryCluster struct {
	*testcluster.Cluster
	t    *testing.T
	urls []string          // by node
	down *testcluster.Node // the one that was killed last
}

func startRegistryCluster(t *testing.T) *registryCluster {
	c := &registryCluster{Cluster: testcluster.New(t, binary, 3), t: t}
	for _, n := range c.Nodes {
		address := testcluster.FreeAddress(t)
		n.Settings = append(n.Settings, "pawl.registry.listen="+address)
		c.urls = append(c.urls, "http://"+address)
	}
	c.Start()
	return c
}

// restore restarts the node that was killed, and waits until it is in sync.
func (c *registryCluster) restore() {
	if c.down != nil {
		c.down.Start()
		c.down = nil
	}
	c.AwaitInSync()
}

// killLeader kills the leader of the registry's topic, and does not wait for the next one.
func (c *registryCluster) killLeader() {
	c.restore()
	c.down = c.Leader(schemasTopic, 0)
	c.down.Kill()
}

// pawl runs a command that uses the registry.
func (c *registryCluster) pawl(stdin string, args ...string) string {
	c.t.Helper()
	env := []string{"PAWL_BROKERS=" + strings.Join(c.Addrs(), ","), "PAWL_REGISTRY=" + strings.Join(c.urls, ",")}
	return command{env: env, stdin: stdin, args: slices.Concat([]string{binary}, args, []string{"--timeout", "1m"})}.output(c.t)
}

// serializerClient writes and reads the topics PREFIX-avro, PREFIX-protobuf and PREFIX-json, as the
// package's doc describes.
type serializerClient struct {
	name  string
	write func(prefix string, firstID int)
	read  func(prefix string, count int) string
}

func (c *registryCluster) programClient(name string, env []string, program ...string) serializerClient {
	run := func(mode, prefix string, number int) string {
		args := []string{mode, strings.Join(c.Addrs(), ","), strings.Join(c.urls, ","), prefix, fmt.Sprint(number)}
		return command{env: env, args: slices.Concat(program, args)}.output(c.t)
	}
	return serializerClient{
		name:  name,
		write: func(prefix string, firstID int) { run("write", prefix, firstID) },
		read:  func(prefix string, count int) string { return run("read", prefix, count) },
	}
}

func orderJSON(id int) string { return fmt.Sprintf(`{"id":%d,"customer":{"name":"Zoë"}}`, id) }

func (c *registryCluster) pawlClient() serializerClient {
	write := func(prefix string, firstID int) {
		for _, f := range []struct{ format, customerFile, orderFile, reference string }{
			{"avro", "customer.avsc", "order.avsc", "shop.Customer"},
			{"protobuf", "shop/customer.proto", "order.proto", "shop/customer.proto"},
			{"json", "customer.json", "order.json", "customer.json"},
		} {
			topic := prefix + "-" + f.format
			c.pawl("", "schema", "register", topic+"-customer", "--file", "testdata/schemas/"+f.customerFile)
			c.pawl("", "schema", "register", topic+"-value", "--file", "testdata/schemas/"+f.orderFile, "--reference", f.reference+"="+topic+"-customer:1")
			args := []string{"produce", topic, "--encode"}
			if f.format == "protobuf" {
				args = append(args, "--value-message", "shop.Order")
			}
			c.pawl(orderJSON(firstID)+"\n"+orderJSON(firstID+1), args...)
		}
	}
	read := func(prefix string, count int) (lines string) {
		for _, format := range schemaFormats {
			lines += c.pawl("", "consume", prefix+"-"+format, "--decode", "--count", fmt.Sprint(count), "--format", `%t %v\n`)
		}
		return lines
	}
	return serializerClient{"pawl", write, read}
}

// parseOrders parses lines of a topic and JSON.
func parseOrders(t *testing.T, lines string) map[string][]any {
	t.Helper()
	byTopic := map[string][]any{}
	for line := range strings.Lines(lines) {
		topic, text, _ := strings.Cut(line, " ")
		var value any
		check(t, json.Unmarshal([]byte(text), &value))
		byTopic[topic] = append(byTopic[topic], value)
	}
	return byTopic
}

// TestSchemaSerializers has confluent-kafka-python, confluent-kafka-go and pawl's commands write to the same
// topics and read each other's records. Each registers the first version of one set of topics. Every step but
// the first starts as the registry's leader is killed.
func TestSchemaSerializers(t *testing.T) {
	need(t, "gcc", "confluent-kafka-go needs cgo")
	pythonEnv := installPythonPackages(t, "confluent-kafka[avro,json,protobuf]==2.16.2")
	goProgram := build(t, "serializers")
	c := startRegistryCluster(t)
	clients := []serializerClient{
		c.programClient("python", pythonEnv, "python3", "testdata/serializers.py"), c.programClient("go", nil, goProgram), c.pawlClient(),
	}
	for _, owner := range clients {
		for _, format := range schemaFormats {
			c.CreateTopic(owner.name+"-"+format, 1)
		}
	}
	for round := range clients {
		for i, owner := range clients {
			if round+i > 0 {
				c.killLeader()
			}
			clients[(i+round)%len(clients)].write(owner.name, 1+2*round)
		}
	}

	count := 2 * len(clients)
	for _, reader := range clients {
		c.killLeader()
		for _, owner := range clients {
			want := ""
			for _, format := range schemaFormats {
				for id := 1; id <= count; id++ {
					want += fmt.Sprintf("%s-%s %s\n", owner.name, format, orderJSON(id))
				}
			}
			if got := reader.read(owner.name, count); !reflect.DeepEqual(parseOrders(t, got), parseOrders(t, want)) {
				t.Errorf("%s read:\n%swant:\n%s", reader.name, got, want)
			}
		}
	}
	for _, format := range schemaFormats {
		headers := c.pawl("", "consume", "pawl-"+format, "--until-end", "--format", "%h")
		if n := strings.Count(headers, "__value_schema_id=\x01"); n != 2 {
			t.Errorf("%s: %d records have a GUID in a header, want one of each Confluent client", format, n)
		}
	}
	c.restore()
	c.StopAndCheck()
}

func (c *registryCluster) franzClient(urls ...string) *sr.Client {
	client, err := sr.NewClient(sr.URLs(urls...))
	check(c.t, err)
	return client
}

// wantCode checks that err is a response with the error code of want.
func wantCode(t *testing.T, err error, want *sr.Error) {
	t.Helper()
	if resp, ok := errors.AsType[*sr.ResponseError](err); !ok || resp.ErrorCode != want.Code {
		t.Errorf("got %v, want %s", err, want.Name)
	}
}

// TestFranzRegistryClient uses each part of package sr that pawl supports, with failovers in between.
func TestFranzRegistryClient(t *testing.T) {
	c, ctx := startRegistryCluster(t), t.Context()
	client := c.franzClient(c.urls...)
	failOver := func() { // sr does not retry
		c.killLeader()
		c.AwaitPartition(schemasTopic, 0, func(p kadm.PartitionDetail) bool { return p.Leader != c.down.ID })
		testcluster.Await(t, func() error { return client.SetMode(ctx, sr.ModeReadWrite)[0].Err })
	}
	fromFile := func(name string, format sr.SchemaType, references ...sr.SchemaReference) sr.Schema {
		text, err := os.ReadFile("testdata/schemas/" + name)
		check(t, err)
		return sr.Schema{Schema: string(text), Type: format, References: references}
	}
	equal := func(got, want any) {
		t.Helper()
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}

	types, err := client.SupportedTypes(ctx)
	check(t, err)
	equal(types, []sr.SchemaType{sr.TypeAvro, sr.TypeProtobuf, sr.TypeJSON})
	var created []sr.SubjectSchema
	for _, f := range []struct {
		format                sr.SchemaType
		customer, order, name string
	}{
		{sr.TypeAvro, "customer.avsc", "order.avsc", "shop.Customer"},
		{sr.TypeProtobuf, "shop/customer.proto", "order.proto", "shop/customer.proto"},
		{sr.TypeJSON, "customer.json", "order.json", "customer.json"},
	} {
		customer, err := client.CreateSchema(ctx, f.customer, fromFile(f.customer, f.format))
		check(t, err)
		orderSchema := fromFile(f.order, f.format, sr.SchemaReference{Name: f.name, Subject: f.customer, Version: 1})
		order, err := client.CreateSchema(ctx, f.order, orderSchema)
		check(t, err)
		created = append(created, customer, order)
		failOver()

		found, err := client.LookupSchema(ctx, f.order, orderSchema)
		check(t, err)
		equal(found, order)
		byGUID, err := client.SchemaByGUID(ctx, order.GUID)
		check(t, err)
		equal(byGUID.Schema, order.Schema)
		text, err := client.SchemaTextByVersion(ctx, f.order, -1)
		check(t, err)
		equal(text, order.Schema.Schema)
		referrers, err := client.SchemaReferences(ctx, f.customer, 1)
		check(t, err)
		equal(referrers, []sr.SubjectSchema{order})
		wantCode(t, client.DeleteSchema(ctx, f.customer, 1, sr.SoftDelete), sr.ErrReferenceExists)
	}
	all, err := client.AllSchemas(ctx)
	check(t, err)
	_, _, common := sr.CommSubjectSchemas(all, created)
	equal([]int{len(all), len(common)}, []int{len(created), len(created)})

	const subject = "order.avsc"
	number := sr.Schema{Schema: `"int"`}
	verdict, err := client.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), subject, -1, number)
	check(t, err)
	equal(!verdict.Is && len(verdict.Messages) > 0, true)
	_, err = client.CreateSchema(ctx, subject, number)
	wantCode(t, err, sr.ErrIncompatibleSchema)
	wantCode(t, client.Compatibility(ctx, subject)[0].Err, sr.ErrSubjectLevelCompatibilityNotConfigured)
	check(t, client.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatNone}, subject)[0].Err)
	check(t, client.SetMode(ctx, sr.ModeImport, "imported")[0].Err)
	failOver()
	second, err := client.CreateSchema(ctx, subject, number)
	check(t, err)
	equal(second.Version, 2)
	equal(client.ResetCompatibility(ctx, subject)[0].Err, nil)
	imported, err := client.CreateSchemaWithIDAndVersion(ctx, "imported", sr.Schema{Schema: `"long"`}, 500, 3)
	check(t, err)
	equal([]int{imported.ID, imported.Version}, []int{500, 3})
	check(t, client.ResetMode(ctx, "imported")[0].Err)

	_, err = client.DeleteSubject(ctx, "imported", sr.HardDelete)
	wantCode(t, err, sr.ErrSubjectNotSoftDeleted)
	for _, how := range []sr.DeleteHow{sr.SoftDelete, sr.HardDelete} {
		_, err = client.SchemaByID(ctx, 500)
		check(t, err)
		versions, err := client.DeleteSubject(ctx, "imported", how)
		check(t, err)
		equal(versions, []int{3})
	}
	failOver()
	_, err = client.SchemaByID(ctx, 500)
	wantCode(t, err, sr.ErrSchemaNotFound)
	next, err := client.CreateSchema(ctx, "next", sr.Schema{Schema: `"bytes"`})
	check(t, err)
	equal(next.ID, 501)
}

// TestRegistryKeepsAcknowledgedIDs registers schemas through every node while leaders are killed.
func TestRegistryKeepsAcknowledgedIDs(t *testing.T) {
	c := startRegistryCluster(t)
	var mu sync.Mutex
	texts := map[int]string{} // by acknowledged id
	stop := make(chan struct{})
	var writers sync.WaitGroup
	stopWriters := sync.OnceFunc(func() {
		close(stop)
		writers.Wait()
	})
	defer stopWriters()
	for node, url := range c.urls {
		client := c.franzClient(url)
		writers.Go(func() {
			for n, tick := 0, time.Tick(10*time.Millisecond); ; n++ {
				select {
				case <-stop:
					return
				case <-tick:
				}
				name := fmt.Sprintf("S%d_%d", node, n)
				text := fmt.Sprintf(`{"type":"fixed","name":%q,"size":1}`, name)
				id, err := client.RegisterSchema(t.Context(), name, sr.Schema{Schema: text}, -1, -1)
				if resp, ok := errors.AsType[*sr.ResponseError](err); ok && resp.StatusCode < 500 {
					t.Errorf("%s: %v", name, err)
				}
				if err != nil {
					continue
				}
				mu.Lock()
				if texts[id] != "" {
					t.Errorf("id %d is both %s and %s", id, texts[id], text)
				}
				texts[id] = text
				mu.Unlock()
			}
		})
	}
	acknowledged := func() int {
		mu.Lock()
		defer mu.Unlock()
		return len(texts)
	}
	awaitProgress := func() {
		want := acknowledged() + 20
		testcluster.Await(t, func() error {
			if got := acknowledged(); got < want {
				return fmt.Errorf("%d schemas are registered, want %d", got, want)
			}
			return nil
		})
	}
	awaitProgress()
	for range 4 {
		c.killLeader()
		awaitProgress()
	}
	stopWriters()
	c.restore()
	t.Logf("%d acknowledged ids", len(texts))
	for _, url := range c.urls {
		client := c.franzClient(url)
		for id, want := range texts {
			if got, err := client.SchemaByID(t.Context(), id); err != nil || got.Schema != want {
				t.Fatalf("%s: id %d is %s, %v; want %s", url, id, got.Schema, err, want)
			}
		}
	}
}
