package schemacheck

import (
	"strings"
	"testing"

	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/storage/job"
)

// A check that joins a lookup in flight must not get a result from before its schema was registered.
func TestLateCheckRepeatsAFailedLookup(t *testing.T) {
	r, ref := NewResolver(), job.SchemaRef{ID: 1}
	var out Output
	respond := func(resp rw.Response) {
		req := out.Requests[len(out.Requests)-1]
		r.HandleResponse(req.Seq, resp.Wrap(req.Body), nil, 0, &out)
	}
	early, late := r.NewCheck("t", false, true, 0), r.NewCheck("t", false, true, 0)
	r.Fetch(early, []job.SchemaRef{ref}, 0, &out)
	r.Fetch(late, []job.SchemaRef{ref}, 0, &out)
	if len(out.Requests) != 1 {
		t.Fatalf("%d requests for one schema", len(out.Requests))
	}
	respond(rw.Response{Rejection: rw.Error{Code: rw.SchemaNotFound}})
	if len(out.Ready) != 1 || early.fetched[ref].rejection == nil {
		t.Fatalf("%d checks are ready", len(out.Ready))
	}
	respond(rw.Response{Entries: rw.Entries{Schemas: []rw.Schema{{ID: 1, Content: rw.Content{Format: schema.Avro, Text: `"int"`}}}}})
	respond(rw.Response{State: rw.SubjectState{Versions: []rw.Version{{Subject: "t-value", Version: 1, ID: 1}}}})
	if len(out.Ready) != 2 || late.fetched[ref].rejection != nil {
		t.Fatalf("%d checks are ready", len(out.Ready))
	}
	if parsed, err := late.fetched[ref].load(); err != nil || parsed.Validate([]byte{2}) != nil {
		t.Errorf("the late check has another schema: %v", err)
	}
}

func TestLookupsAreBounded(t *testing.T) {
	r := NewResolver()
	var out Output
	for id := range int32(maxLookups + 1) {
		r.Fetch(r.NewCheck("t", false, true, 0), []job.SchemaRef{{ID: id}}, 0, &out)
	}
	if len(out.Requests) != maxLookups || len(out.Ready) != 1 || out.Ready[0].Err != errBusy {
		t.Fatalf("%d requests, and %d checks are ready", len(out.Requests), len(out.Ready))
	}
	r.Expire(r.NextWake(), &out)
	if len(out.Ready) != maxLookups+1 || out.Ready[1].Err != errTimeout {
		t.Errorf("%d checks are ready", len(out.Ready))
	}
}

func TestCacheIsBoundedAndLeavesRunningChecksAlone(t *testing.T) {
	r := NewResolver()
	large := newResolved(schema.Source{Text: strings.Repeat(" ", schema.MaxTextBytes)})
	r.cache.add(topicSchema{"t", job.SchemaRef{ID: -1}}, large, 0)
	running := r.NewCheck("t", false, true, 0)
	for id := range int32(100) {
		r.cache.add(topicSchema{"t", job.SchemaRef{ID: id}}, large, 0)
	}
	if kept := len(r.cache.byTopic["t"]); r.cache.sizeBytes > maxCacheBytes || kept != 15 {
		t.Errorf("%d schemas of %d bytes", kept, r.cache.sizeBytes)
	}
	if len(running.cached) != 1 || running.cached[job.SchemaRef{ID: -1}] != large {
		t.Errorf("the check's schemas have changed: %v", running.cached)
	}
}

func TestLargeLookupsLeaveRoomForSmallOnes(t *testing.T) {
	r := NewResolver()
	fetch := func(id int32, textBytes int) error {
		var out Output
		check := r.NewCheck("t", false, true, 0)
		r.Fetch(check, []job.SchemaRef{{ID: id}}, 0, &out)
		resp := rw.Response{Entries: rw.Entries{Schemas: []rw.Schema{{ID: 1, Content: rw.Content{Format: schema.Avro, Text: strings.Repeat(" ", textBytes)}}}}}
		r.HandleResponse(out.Requests[0].Seq, resp.Wrap(out.Requests[0].Body), nil, 0, &out)
		return check.Err
	}
	for id := range int32(20) {
		if err := fetch(id, schema.MaxTextBytes); (err == errFull) != (id >= maxLookupBytes/schema.MaxTextBytes) {
			t.Errorf("lookup %d: %v", id, err)
		}
	}
	if err := fetch(20, 1000); err != nil {
		t.Error(err)
	}
}
