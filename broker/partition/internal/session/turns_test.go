package session

import "testing"

// streamOf returns a follower's session with a stream, and a watch for each of its partitions.
func streamOf(partitions int) (*Session, []Watch) {
	s, watches := &Session{peer: 2, StreamedBytes: 1}, make([]Watch, partitions)
	for i := range watches {
		e := new(Entry)
		s.add(e, nil, int32(i), FetchParams{})
		watches[i].Add(e)
	}
	return s, watches
}

// takeTurn sends records of the first ready partition, and returns its index.
func takeTurn(s *Session, bytesOf []int64) int32 {
	e := s.ready.Front()
	e.MarkSent(0, 0, true)
	e.CountTurn(bytesOf[e.index])
	return e.index
}

func TestQuietPartitionGoesAheadOfBusyOnes(t *testing.T) {
	const quiet = 3
	bytesOf := []int64{1 << 20, 1 << 20, 1 << 20, quiet: 100}
	s, watches := streamOf(len(bytesOf))
	for range bytesOf {
		takeTurn(s, bytesOf)
	}
	watches[quiet].Notify(true, nil)
	watches[2].Notify(true, nil)
	if got := takeTurn(s, bytesOf); got != quiet {
		t.Errorf("partition %d has the turn", got)
	}
}

func TestQuietPartitionDoesNotStarveBusyOnes(t *testing.T) {
	const busy, quiet = 0, 1
	bytesOf := []int64{busy: 4 * quietTurnBytes, quiet: quietTurnBytes}
	s, watches := streamOf(len(bytesOf))
	var sent [2]int64
	for range 1000 {
		watches[quiet].Notify(true, nil)
		i := takeTurn(s, bytesOf)
		sent[i] += bytesOf[i]
	}
	if sent[quiet] > sent[busy]+maxPromotedBytes {
		t.Errorf("the quiet partition has sent %d bytes, and the busy one %d", sent[quiet], sent[busy])
	}
}
