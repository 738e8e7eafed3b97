package admin

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/registry"
	"github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/formats"
)

func TestSchemasInTheConsole(t *testing.T) {
	f, _ := newSecureFixture(t)
	f.allowChanges()
	f.createTopics(1, "t")
	admin := as("admin")
	f.expect("subjects", 200, `"total":0`, admin)
	client := &registry.Client{Send: f.client.SeedBrokers()[0].Request, Parse: formats.Parse, Backoff: func(ctx context.Context, retry int) error {
		time.Sleep(registry.Delay(retry))
		return ctx.Err()
	}}
	register := func(subject, text string, references ...registrywire.Reference) {
		content := registrywire.Content{Format: schema.Avro, Text: text, References: references}
		_, _, err := client.Register(t.Context(), registry.Submission{Subject: subject, Content: content})
		f.check(err)
	}
	register("<b>", `{"type":"enum","name":"E","symbols":["A"]}`)
	for _, kind := range []string{"int", "long"} {
		register("s", `{"type":"record","name":"R","fields":[{"name":"n","type":"`+kind+`"},{"name":"e","type":["null","E"]}]}`,
			registrywire.Reference{Name: "E", Subject: "<b>", Version: 1})
	}
	f.expect("subjects?search=S", 200, `[{"name":"s","format":"AVRO","versions":[1,2],"compatibility":"BACKWARD","ownCompatibility":false,`, admin)
	f.expect("subject?name=s&version=1", 200, `"references":[{"name":"E","subject":"\u003cb\u003e","version":1}]`, admin)
	f.expect("subject?name=%3Cb%3E", 200, `"referencedBy":[{"subject":"s","version":1},{"subject":"s","version":2}]`, admin)
	f.expect("subject/comparison?name=s&from=1&to=2", 200, `"backward":[],"forward":[{"path":"R.n"`, admin)
	f.expect("schemas/2", 200, `"versions":[{"subject":"s","version":1}]`, admin)
	for _, path := range []string{"subject?name=none", "subject?name=s&version=3", "schemas/99", "schemas/x"} {
		f.expect(path, 404, "", admin)
	}
	f.expect("subject", 400, "name: want", admin)
	f.expectChange("DELETE topics/__pawl_schemas", `{"confirm":"__pawl_schemas"}`, 400, "is internal", admin)
	f.expectChange("POST topics/t/records", `{"value":"hello"}`, 400, "value has a JSON string; want an object", admin)

	const produce, encoded = "POST topics/t/records", `{"value":{"encoding":"schema","subject":"s","data":"{\"n\":7,\"e\":{\"E\":\"A\"}}"}}`
	f.expectChange(produce, encoded, 200, `"offset":0`, admin)
	f.expectChange(produce, strings.Replace(encoded, "7", "true", 1), 400, "value: schema id 3", admin)
	f.expectChange(produce, strings.Replace(encoded, `"s"`, `"none"`, 1), 404, "none", admin)
	f.check(f.client.ProduceSync(t.Context(),
		&kgo.Record{Topic: "t", Value: []byte{0, 0, 0, 0, 3, 0xff}}, &kgo.Record{Topic: "t", Value: []byte{0, 0, 0, 0, 99, 1}}).FirstErr())
	for _, text := range []string{
		`"decoded":{"schemaId":3,"format":"AVRO","json":{"encoding":"utf8","data":"{\"n\":7,`,
		`"data":"AAAAAAP/","sizeBytes":6,"truncated":false,"decoded":{"schemaId":3,"format":"AVRO","error":`,
		`"decoded":{"error":"id 99: `, `"warnings":[]`,
	} {
		f.expect("topics/t/records", 200, text, admin)
	}
	if body := f.expect("topics/t/records?where=e=A&where=n%3E6", 200, `"offset":0`, admin); strings.Count(body, `"offset"`) != 1 {
		t.Errorf("want one record: %s", body)
	}

	f.grantAlice(kadm.NewACLs().Topics("t"), kadm.OpRead, kadm.OpWrite)
	f.await("acls", `"total":2`, admin)
	f.expect("topics/t/records/0/0", 200, `"json":`, as("alice"))
	for _, path := range []string{"subject?name=s", "subject/comparison?name=s", "schemas/2"} {
		f.expect(path, 403, "User:alice needs DESCRIBE", as("alice"))
	}
	f.expectChange(produce, encoded, 403, "User:alice needs DESCRIBE", as("alice"))
	f.expect("subjects", 200, `"total":0`, as("alice"))

	// A permission for one subject reveals neither the others nor that they reference it.
	register("t-value", `"int"`)
	register("list", `{"type":"array","items":"int"}`, registrywire.Reference{Name: "I", Subject: "t-value", Version: 1})
	f.expect("subjects", 200, `"total":1`, as("alice"))
	f.expect("subject?name=t-value", 200, `"referencedBy":[]`, as("alice"))
	f.expectChange(produce, `{"value":{"encoding":"schema","subject":"t-value","data":"7"}}`, 200, `"offset":3`, as("alice"))

	// JSON that does not match its schema is shown.
	dates, _, err := client.Register(t.Context(), registry.Submission{Subject: "dates", Content: registrywire.Content{Format: schema.JSON, Text: `{"format":"date"}`}})
	f.check(err)
	f.check(f.client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: append([]byte{0, 0, 0, 0, byte(dates.Schema.ID)}, `"today"`...)}).FirstErr())
	f.expect("topics/t/records/0/4", 200, `"json":{"encoding":"utf8","data":"\"today\""`, admin)
}
