package metadata

import "testing"

func TestReplicaVerifiesBeforeACopyIsRemoved(t *testing.T) {
	type nodes = []NodeID
	for name, c := range map[string]struct {
		partition Partition
		want      NodeID
	}{
		"no reassignment":    {Partition{Replicas: nodes{1, 2}, ISR: nodes{1, 2}}, NoNode},
		"fewer replicas":     {Partition{Replicas: nodes{1, 2, 3}, ISR: nodes{2, 3}, Removing: nodes{3}}, 2},
		"a new replica":      {Partition{Replicas: nodes{1, 2}, ISR: nodes{2}, Adding: nodes{1}, Removing: nodes{2}}, NoNode},
		"an abandoned copy":  {Partition{Replicas: nodes{1, 2}, ISR: nodes{1}, Adding: nodes{2}, Removing: nodes{2}}, 1},
		"no replica in sync": {Partition{Replicas: nodes{1, 2}, Removing: nodes{2}}, 1},
	} {
		if got := (Image{}).Verifier(&c.partition); got != c.want {
			t.Errorf("%s: the verifier is %d, want %d", name, got, c.want)
		}
	}
}
