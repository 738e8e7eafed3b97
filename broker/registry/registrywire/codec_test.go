package registrywire

import (
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// fill gives every field of v a value of its own.
func fill(v reflect.Value, n *int) {
	*n++
	switch v.Kind() {
	case reflect.Struct:
		for _, field := range v.Fields() {
			fill(field, n)
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fallthrough
	case reflect.Array:
		for i := range v.Len() {
			fill(v.Index(i), n)
		}
	case reflect.String:
		v.SetString(fmt.Sprint(*n))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int32:
		v.SetInt(int64(-*n))
	default:
		v.SetUint(uint64(*n % 256))
	}
}

func filled[T any]() (v T) {
	fill(reflect.ValueOf(&v).Elem(), new(int))
	return v
}

// fuzzRoundTrip checks that every field is encoded, and that whatever decodes is encoded without loss.
func fuzzRoundTrip[T any](f *testing.F, code func(*coder, *T)) {
	full := filled[T]()
	if r, ok := any(&full).(*Request); ok {
		r.After.Deleted, r.After.Imported = false, false // a cursor is only a key
		if got, err := RequestOf(r.Wrap().(*kmsg.DescribeClusterRequest)); err != nil || got.User != r.User {
			f.Fatalf("got the user %q, %v; want %q", got.User, err, r.User)
		}
		r.User = "" // it has its own tagged field
	}
	encoded := encode(&full, code)
	if got, err := decode(encoded, code); err != nil || !reflect.DeepEqual(got, full) {
		f.Fatalf("got %+v, %v; want %+v", got, err, full)
	}
	for size := range encoded {
		if _, err := decode(encoded[:size], code); err == nil {
			f.Fatalf("decoded the first %d of %d bytes", size, len(encoded))
		}
	}
	f.Add(encoded)
	f.Fuzz(func(t *testing.T, p []byte) {
		v, err := decode(p, code)
		if err != nil {
			return
		}
		if again, err := decode(encode(&v, code), code); err != nil || !reflect.DeepEqual(again, v) {
			t.Fatalf("got %+v, %v; want %+v", again, err, v)
		}
	})
}

func FuzzRequest(f *testing.F)  { fuzzRoundTrip(f, (*coder).request) }
func FuzzResponse(f *testing.F) { fuzzRoundTrip(f, (*coder).response) }

// Logs and backups have this format.
func TestStoredFormatIsStable(t *testing.T) {
	e := Entries{
		Schemas:  []Schema{{ID: 300, GUID: [16]byte{7}, Content: Content{"F", "T", []Reference{{"n", "s", 2}}, "M", "R"}}},
		Versions: []Version{{"s", 1, 3, true, false}, {"s", 2, 4, false, true}},
		Settings: []Settings{{"s", "I", []Option{{"k", "v"}}}},
	}
	const want = "01" + "01ac0207000000000000000000000000000000" + "0146015401016e017302014d0152" + "020001730103010001020400" + "01" + "010173014901016b0176"
	if got := fmt.Sprintf("%x", e.Encode()); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestBrokerWithoutARegistryIsRecognized(t *testing.T) {
	if _, err := ResponseOf(kmsg.NewPtrDescribeClusterResponse()); !errors.Is(err, ErrFeatureLevel) {
		t.Errorf("got %v", err)
	}
}
