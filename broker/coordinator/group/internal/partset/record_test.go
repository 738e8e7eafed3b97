package partset

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/assignor"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// FuzzReadTarget checks that ReadTarget agrees with Read.
func FuzzReadTarget(f *testing.F) {
	topic := func(id byte, partitions ...int32) assignor.TopicPartitions {
		return assignor.TopicPartitions{Topic: metadata.TopicID{id}, Partitions: partitions}
	}
	for _, a := range []assignor.Assignment{
		nil, {topic(1, 0, 1), topic(2, 0)}, {topic(2, 0), topic(1, 0)}, {topic(1, 0), topic(1, 1)}, {topic(1, 1, 0)}, {topic(1)},
	} {
		b := AppendTarget(nil, a)
		f.Add(b)
		f.Add(b[:len(b)-1])
	}
	f.Add(Set(nil).Add(metadata.TopicID{1}, 0, 7).Encode(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		r, reference := &kbin.Reader{Src: b}, &kbin.Reader{Src: b}
		got, want := ReadTarget(r), Read(reference).ToTarget()
		switch {
		case r.Ok() != reference.Ok():
			t.Errorf("the input is valid: %t, want %t", r.Ok(), reference.Ok())
		case !r.Ok():
		case len(r.Src) != len(reference.Src):
			t.Errorf("%d bytes are left, want %d", len(r.Src), len(reference.Src))
		case !got.Equal(want):
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
