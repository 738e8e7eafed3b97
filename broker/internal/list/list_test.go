package list

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestMatchesSlice(t *testing.T) {
	type item struct{ link Link[item] }
	var (
		items [4]item
		l     List[item]
		want  []*item
	)
	rng := rand.New(rand.NewPCG(1, 2))
	for step := range 2000 {
		v := &items[rng.IntN(len(items))]
		switch i := slices.Index(want, v); {
		case i < 0:
			l.PushBack(v, &v.link)
			want = append(want, v)
		case rng.IntN(3) == 0:
			l.MoveToBack(&v.link)
			want = append(slices.Delete(want, i, i+1), v)
		case rng.IntN(2) == 0:
			l.MoveToFront(&v.link)
			want = slices.Insert(slices.Delete(want, i, i+1), 0, v)
		default:
			l.Remove(&v.link)
			want = slices.Delete(want, i, i+1)
		}
		var got []*item
		var last *item
		for v := l.Front(); v != nil && len(got) <= len(items); v = v.link.Next() {
			got, last = append(got, v), v
		}
		if !slices.Equal(got, want) || l.Back() != last {
			t.Fatalf("step %d: list is %v with back %p, want %v", step, got, l.Back(), want)
		}
	}
}
