package clustermeta

import "testing"

func TestCopyFactor(t *testing.T) {
	for _, test := range []struct {
		original    int16
		follows     bool
		brokers     int
		want        int16
		wantFollows bool
	}{
		{1, true, 5, 3, true},
		{3, false, 2, 2, true},
		{3, false, 3, 3, false},
		{2, false, 1, 1, false},
		{2, false, 5, 2, false},
		{5, false, 4, 4, false},
	} {
		if got, follows := CopyFactor(test.original, test.follows, test.brokers); got != test.want || follows != test.wantFollows {
			t.Errorf("%+v: got %d and %t", test, got, follows)
		}
	}
}
