package wire

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var twoPhaseInit = &kmsg.InitProducerIDRequest{
	Version: 6, TransactionalID: new("app"), TransactionTimeoutMillis: 1000, ProducerID: 7, ProducerEpoch: 3,
}

func twoPhaseFrame(flags ...byte) []byte {
	frame := AppendRequest(nil, 1, "client", twoPhaseInit)[PrefixSize:]
	return slices.Insert(frame, len(frame)-1, flags...)
}

func TestInitProducerIDVersion6(t *testing.T) {
	if req, _, err := Decode(twoPhaseFrame(0, 0), 0); !reflect.DeepEqual(req.Body, twoPhaseInit) {
		t.Fatalf("decoded %v: %v", req.Body, err)
	}
	for flags, want := range map[[2]byte]*kerr.Error{
		{1, 0}: kerr.TransactionalIDAuthorizationFailed, {0, 1}: kerr.UnsupportedVersion,
	} {
		_, early, _ := Decode(twoPhaseFrame(flags[:]...), 0)
		if got := early.Body.(*kmsg.InitProducerIDResponse).ErrorCode; got != want.Code {
			t.Errorf("flags %v: error %d, want %v", flags, got, want)
		}
	}
	var f Frame
	if err := f.Append(1, &kmsg.InitProducerIDResponse{Version: 6, ProducerEpoch: 4}); err != nil {
		t.Fatal(err)
	}
	if want := slices.Concat([]byte{4}, bytes.Repeat([]byte{0xff}, 10), []byte{0}); !bytes.HasSuffix(f.Bytes, want) {
		t.Errorf("the response %x does not end in %x", f.Bytes, want)
	}
}

func FuzzInitProducerIDVersion6(f *testing.F) {
	f.Add(twoPhaseFrame(0, 0)[4:])
	f.Add(twoPhaseFrame()[4:])
	f.Fuzz(func(t *testing.T, rest []byte) {
		req, early, err := Decode(append([]byte{0, 22, 0, 6}, rest...), 0)
		if req.Body == nil && early == nil && !errors.Is(err, ErrMalformed) {
			t.Fatalf("no request and no response: %v", err)
		}
	})
}
