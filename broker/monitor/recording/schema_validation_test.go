package recording

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/wire"
)

// A replay has no records, so it depends on the recorded results of the jobs.
func TestSchemaValidationIsReplayed(t *testing.T) {
	var written pages
	d := newDesk(t, &written, 1)
	d.request(wire.Request{Body: &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "confluent.value.schema.validation", Value: new("true")}},
	}}}})
	r := produce(0, "\x00\x00\x00\x00\x07private")
	r.Produce[0].Sizes.PayloadBytes = len(r.Produce[0].Batch.Payload())
	d.request(r)
	d.step(broker.Shutdown{})
	d.run()
	const reason = "value: schema id 7: not registered under subject t-value"
	recorded := bytes.Join(written, nil)
	if bytes.Contains(recorded, []byte("not registered")) {
		t.Error("the reason, which may quote the record, is recorded")
	}
	if !bytes.Contains(recorded, append(binary.AppendVarint(nil, int64(len(reason))), make([]byte, len(reason))...)) {
		t.Error("the batch was not rejected")
	}
	if o, err := written.replay(); err != nil || o.End != "the node shut down cleanly" {
		t.Errorf("%+v, %v", o, err)
	}
}
