package wire

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage/record"
)

func FuzzDecode(f *testing.F) {
	for _, r := range APIs() {
		for v := r.Advertised; v <= r.Max; v++ {
			req := kmsg.RequestForKey(r.Key.Int16())
			req.SetVersion(v)
			f.Add(frameOf(req))
		}
	}
	f.Add(frameOf(produceRequest(9, batch(record.Options{}))))
	f.Add(frameOf(produceRequest(3, batch(record.Options{}))))
	f.Fuzz(func(t *testing.T, frame []byte) {
		req, answer, err := Decode(frame, decompressed)
		if (err != nil) != (answer == nil && req.Body == nil) {
			t.Fatalf("body %v answer %v err %v", req.Body, answer, err)
		}
		if answer != nil && answer.Body != nil {
			var out Frame
			if err := out.Append(req.Correlation, answer.Body); err != nil {
				t.Fatal(err)
			}
		}
		if req.Body == nil {
			return
		}
		checkHeld(t, frame, &req)
		putBack(&req)
		again, answer, err := Decode(frameOf(req.Body), decompressed)
		if err != nil || answer != nil || again.Body.Key() != req.Body.Key() || len(again.Produce) != len(req.Produce) {
			t.Fatalf("decoded, encoded, decoded: answer %v err %v", answer, err)
		}
		for i, e := range req.Produce {
			if e.Err == nil {
				if _, rest, err := record.Cut(e.Batch); err != nil || len(rest) > 0 {
					t.Fatalf("a batch that passed: %v, %d bytes after it", err, len(rest))
				}
			}
			if e.Err == nil && again.Produce[i].Err != nil {
				t.Fatalf("judged twice: %v, then %v", e.Err, again.Produce[i].Err)
			}
		}
	})
}

// putBack gives a Produce its batches again.
func putBack(req *Request) {
	p, ok := req.Body.(*kmsg.ProduceRequest)
	if !ok {
		return
	}
	next := req.Produce
	for i := range p.Topics {
		for j := range p.Topics[i].Partitions {
			p.Topics[i].Partitions[j].Records, next = next[0].Batch, next[1:]
		}
	}
}
