package assignor

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/metadata"
)

func topicID(n int) (id metadata.TopicID) {
	binary.BigEndian.PutUint32(id[12:], uint32(n))
	return id
}

// drawGroup draws a group whose members own nothing.
func drawGroup(t *rapid.T, alike bool) Group {
	var g Group
	for i := range rapid.IntRange(0, 6).Draw(t, "topics") {
		g.Topics = append(g.Topics, Topic{topicID(i + 1), int32(rapid.IntRange(1, 12).Draw(t, "partitions"))})
	}
	var all []int32
	for i := range g.Topics {
		all = append(all, int32(i))
	}
	statics := 0
	for i := range rapid.IntRange(1, 9).Draw(t, "members") {
		m := Member{ID: fmt.Sprintf("m%02d", i), Topics: all}
		if rapid.Bool().Draw(t, "static") {
			statics++
			m.Instance = fmt.Sprintf("i%d", 20-statics)
		}
		if !alike {
			m.Topics = nil
			for _, topic := range all {
				if rapid.Bool().Draw(t, "subscribes") {
					m.Topics = append(m.Topics, topic)
				}
			}
		}
		g.Members = append(g.Members, m)
	}
	return g
}

// check fails unless every partition of a topic with subscribers is assigned to one of them.
func check(t interface {
	Fatalf(string, ...any)
}, g Group, got []Assignment) {
	owners := map[string]int{}
	for m, a := range got {
		if !slices.IsSortedFunc(a, func(x, y TopicPartitions) int { return slices.Compare(x.Topic[:], y.Topic[:]) }) {
			t.Fatalf("not in order: %v", a)
		}
		for _, tp := range a {
			i := slices.IndexFunc(g.Topics, func(x Topic) bool { return x.ID == tp.Topic })
			if i < 0 || !slices.Contains(g.Members[m].Topics, int32(i)) {
				t.Fatalf("%s does not subscribe to %v", g.Members[m].ID, tp.Topic)
			}
			if len(tp.Partitions) == 0 || !slices.IsSorted(tp.Partitions) {
				t.Fatalf("%s has %v", g.Members[m].ID, tp)
			}
			for _, p := range tp.Partitions {
				if p < 0 || p >= g.Topics[i].Partitions {
					t.Fatalf("%s has partition %d of %d", g.Members[m].ID, p, g.Topics[i].Partitions)
				}
				owners[fmt.Sprint(i, "/", p)]++
			}
		}
	}
	want := 0
	for i, topic := range g.Topics {
		subscribed := slices.ContainsFunc(g.Members, func(m Member) bool { return slices.Contains(m.Topics, int32(i)) })
		for p := range topic.Partitions {
			n := owners[fmt.Sprint(i, "/", p)]
			if subscribed {
				want++
			}
			if subscribed && n != 1 || !subscribed && n != 0 {
				t.Fatalf("partition %d/%d has %d owners", i, p, n)
			}
		}
	}
	if want != len(owners) {
		t.Fatalf("%d owned, want %d", len(owners), want)
	}
}

func count(a Assignment) (n int) {
	for _, tp := range a {
		n += len(tp.Partitions)
	}
	return n
}

func moves(was, is []Assignment) (n int) {
	for m := range is {
		for _, tp := range is[m] {
			for _, p := range tp.Partitions {
				if !slices.Contains(was[m].Of(tp.Topic), p) {
					n++
				}
			}
		}
	}
	return n
}

// change returns the group after a random change, with its members' previous assignments.
func change(t *rapid.T, g Group, had []Assignment) (Group, []Assignment) {
	next := Group{Topics: slices.Clone(g.Topics)}
	for i := range next.Topics {
		if rapid.IntRange(0, 4).Draw(t, "grows") == 0 {
			next.Topics[i].Partitions += int32(rapid.IntRange(1, 4).Draw(t, "by"))
		}
	}
	var was []Assignment
	for i, m := range g.Members {
		if len(g.Members) > 1 && rapid.IntRange(0, 4).Draw(t, "leaves") == 0 {
			continue
		}
		m.Owned = had[i]
		next.Members, was = append(next.Members, m), append(was, had[i])
	}
	for i := range rapid.IntRange(0, 3).Draw(t, "join") {
		next.Members = append(next.Members, Member{ID: fmt.Sprintf("n%02d", i), Topics: g.Members[rapid.IntRange(0, len(g.Members)-1).Draw(t, "like")].Topics})
		was = append(was, nil)
	}
	return next, was
}

func TestUniformIsBalancedWithMinimalMovement(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := drawGroup(t, true)
		got := Assign(Uniform, g)
		for range 3 {
			check(t, g, got)
			low, high, total := count(got[0]), count(got[0]), 0
			for _, a := range got {
				low, high, total = min(low, count(a)), max(high, count(a)), total+count(a)
			}
			if high-low > 1 {
				t.Fatalf("one has %d and another %d: %v", high, low, got)
			}
			if len(g.Members) == 0 {
				return
			}
			next, was := change(t, g, got)
			if len(next.Members) == 0 {
				return
			}
			got, g = Assign(Uniform, next), next
			// Only unassigned partitions and those above a member's quota must move.
			total = 0
			for _, topic := range g.Topics {
				total += int(topic.Partitions)
			}
			quota, extra, kept := total/len(g.Members), total%len(g.Members), 0
			for _, a := range was {
				n := min(count(a), quota)
				if count(a) > quota && extra > 0 {
					n++
					extra--
				}
				kept += n
			}
			if n := moves(was, got); n != total-kept {
				t.Fatalf("%d partitions moved, %d had to: %v, was %v", n, total-kept, got, was)
			}
		}
	})
}

func TestUniformOfDifferentSubscriptionsIsBalancedAndSticky(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := drawGroup(t, false)
		got := Assign(Uniform, g)
		for range 3 {
			check(t, g, got)
			// No member has two partitions more than another member that could take one of
			// them.
			for m, a := range got {
				for _, tp := range a {
					for o := range got {
						topic := slices.IndexFunc(g.Topics, func(x Topic) bool { return x.ID == tp.Topic })
						if slices.Contains(g.Members[o].Topics, int32(topic)) && count(a)-count(got[o]) > 1 {
							t.Fatalf("%s has %d, %s has %d: %v", g.Members[m].ID, count(a), g.Members[o].ID, count(got[o]), got)
						}
					}
				}
			}
			same := g
			same.Members = slices.Clone(g.Members)
			for i := range same.Members {
				same.Members[i].Owned = got[i]
			}
			if again := Assign(Uniform, same); moves(got, again) != 0 {
				t.Fatalf("%v becomes %v and nothing has changed", got, again)
			}
			next, _ := change(t, g, got)
			if len(next.Members) == 0 {
				return
			}
			got, g = Assign(Uniform, next), next
		}
	})
}

func TestRangeIsContiguousAndCoPartitioned(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := drawGroup(t, rapid.Bool().Draw(t, "alike"))
		got := Assign(Range, g)
		check(t, g, got)
		for m, a := range got {
			for _, tp := range a {
				if n := len(tp.Partitions); int(tp.Partitions[n-1]-tp.Partitions[0]) != n-1 {
					t.Fatalf("%s has %v", g.Members[m].ID, tp)
				}
				for o := range got {
					for i, x := range g.Topics {
						if x.ID == tp.Topic && slices.Contains(g.Members[o].Topics, int32(i)) && len(tp.Partitions)-len(got[o].Of(tp.Topic)) > 1 {
							t.Fatalf("%v: %s and %s", got, g.Members[m].ID, g.Members[o].ID)
						}
					}
				}
			}
		}
		for i, x := range g.Topics {
			for j, y := range g.Topics {
				if x.Partitions != y.Partitions || !sameSubscribers(g, int32(i), int32(j)) {
					continue
				}
				for _, a := range got {
					if !slices.Equal(a.Of(x.ID), a.Of(y.ID)) {
						t.Fatalf("%v: not co-partitioned", got)
					}
				}
			}
		}
	})
}

func sameSubscribers(g Group, a, b int32) bool {
	for _, m := range g.Members {
		if slices.Contains(m.Topics, a) != slices.Contains(m.Topics, b) {
			return false
		}
	}
	return true
}

// TestRangeKeepsStaticMembersInPlace checks that static members come first, and keep their
// partitions under a new member id.
func TestRangeKeepsStaticMembersInPlace(t *testing.T) {
	topics := []Topic{{topicID(1), 3}, {topicID(2), 3}}
	members := func(ids ...string) []Assignment {
		g := Group{Topics: topics}
		slices.Sort(ids)
		for _, id := range ids {
			name, instance, _ := strings.Cut(id, ":")
			g.Members = append(g.Members, Member{ID: name, Instance: instance, Topics: []int32{0, 1}})
		}
		return Assign(Range, g)
	}
	before := members("m1:i1", "m2:i2", "m0")
	if got := fmt.Sprint(before[1].Of(topicID(1)), before[2].Of(topicID(2)), before[0].Of(topicID(1))); got != "[0] [1] [2]" {
		t.Fatal(got)
	}
	after := members("m9:i1", "m2:i2", "m0")
	if got := fmt.Sprint(after[2].Of(topicID(1)), after[1].Of(topicID(2)), after[0].Of(topicID(1))); got != "[0] [1] [2]" {
		t.Fatal(got)
	}
}

// TestChainsAreBalanced uses a chain of members, each of which shares a topic with the next.
func TestChainsAreBalanced(t *testing.T) {
	g := Group{}
	const n = 8
	for i := range n {
		partitions := int32(1)
		if i == 0 {
			partitions = n
		}
		g.Topics = append(g.Topics, Topic{topicID(i), partitions})
	}
	for i := range n {
		m := Member{ID: fmt.Sprintf("m%d", i), Topics: []int32{int32(i)}}
		if i+1 < n {
			m.Topics = append(m.Topics, int32(i+1))
		}
		g.Members = append(g.Members, m)
	}
	got := Assign(Uniform, g)
	check(t, g, got)
	if count(got[0]) != n { // only it subscribes to the large topic
		t.Fatalf("%v", got)
	}
}

// large returns a group whose members subscribe to the same 10 topics, or to different sets of
// 10 out of 40. One member has just joined.
func large(n int, alike bool) Group {
	g := Group{}
	topics := 10
	if !alike {
		topics = 40
	}
	for i := range topics {
		g.Topics = append(g.Topics, Topic{topicID(i), int32(2 * n / topics)})
	}
	all := []int32{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}
	for i := range n {
		m := Member{ID: fmt.Sprintf("m%05d", i), Topics: all}
		if !alike {
			m.Topics = nil
			for j := range 10 {
				m.Topics = append(m.Topics, int32((i*7+j*4)%topics))
			}
			slices.Sort(m.Topics)
			m.Topics = slices.Compact(m.Topics)
		}
		g.Members = append(g.Members, m)
	}
	had := Assign(Uniform, Group{g.Topics, g.Members[:n-1]})
	for i := range had {
		g.Members[i].Owned = had[i]
	}
	return g
}

func BenchmarkAssign(b *testing.B) {
	for _, n := range []int{1000, 4000} {
		for _, alike := range []bool{true, false} {
			g := large(n, alike)
			for _, name := range []string{Uniform, Range} {
				b.Run(fmt.Sprintf("%s/members=%d/alike=%v", name, n, alike), func(b *testing.B) {
					for b.Loop() {
						Assign(name, g)
					}
				})
			}
		}
	}
}
