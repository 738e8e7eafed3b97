package listeners

import (
	"strings"
	"testing"
)

func FuzzList(f *testing.F) {
	f.Add("::1", uint16(9092))
	f.Add("*A://a:1,B://", uint16(0))
	f.Fuzz(func(t *testing.T, host string, port uint16) {
		if e, ok := findEndpoint(host, "*"); ok && e.Host == "" {
			t.Errorf("%q has an endpoint without a host", host)
		}
		if host == "" || strings.Contains(host, ",") {
			return
		}
		want := Endpoint{"B", host, int32(port), true}
		list := Encode([]Endpoint{{"A", "a", 1, false}, want, {"C", "c", 3, true}})
		for _, name := range []string{"B", "*"} {
			if got, ok := findEndpoint(list, name); !ok || got != want {
				t.Errorf("%s of %q is %+v", name, list, got)
			}
		}
	})
}
