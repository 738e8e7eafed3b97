package linkwire

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// FuzzTags checks that whatever a reader accepts survives encoding.
func FuzzTags(f *testing.F) {
	add := func(_ uint32, value []byte) { f.Add(value) }
	Change{Action: Fail, Topics: []Topic{{Reason: "gone"}}, Checkpoints: []CheckpointChange{{Index: 1}}}.Request().UnknownTags.Each(add)
	Call{Op: OpCheck, Ticket: 7, Body: []byte("{}")}.Request().UnknownTags.Each(add)
	f.Add(bytes.Repeat([]byte{1}, 16))
	f.Add(bytes.Repeat([]byte{1}, 28))
	f.Fuzz(func(t *testing.T, value []byte) {
		tagged := func(key uint32) *kmsg.Tags {
			tags := &Change{}.Request().UnknownTags
			tags.Set(key, value)
			return tags
		}
		wantSame := func(tags kmsg.Tags, key uint32) {
			if got, _ := lookup(&tags, key); !bytes.Equal(got, value) {
				t.Fatalf("tag %d: %x is encoded as %x", key, value, got)
			}
		}
		if c, err := ChangeOf(&kmsg.AlterPartitionAssignmentsRequest{UnknownTags: *tagged(changeTag)}); err == nil {
			if again, err := ChangeOf(c.Request()); err != nil || len(again.Topics) != len(c.Topics) || again.Fence != c.Fence {
				t.Fatalf("%+v becomes %+v, %v", c, again, err)
			}
		}
		if c, err := CallOf(tagged(callTag)); err == nil {
			wantSame(c.tags(), callTag)
		}
		var req kmsg.ProduceRequest
		if fence, _ := FenceOf(&kmsg.ProduceRequest{UnknownTags: *tagged(fenceTag)}); fence != (Fence{}) {
			fence.Set(&req)
			wantSame(req.UnknownTags, fenceTag)
		}
		if p := PositionOf(tagged(positionTag)); p != (Position{}) {
			p.Set(&req.UnknownTags)
			wantSame(req.UnknownTags, positionTag)
		}
	})
}

func TestChangeWithTinyElementsIsRejected(t *testing.T) {
	for _, text := range []string{`{"Topics":[{}]}`, `{"Checkpoints":[null]}`} {
		req := Change{}.Request()
		req.UnknownTags.Set(changeTag, []byte(text))
		if _, err := ChangeOf(req); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}
