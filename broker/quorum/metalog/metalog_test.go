package metalog

import (
	"math/rand/v2"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
)

// soleVoterLog is the log of a node that is the whole quorum, and its disk.
type soleVoterLog struct {
	t     *testing.T
	log   *Log
	out   Output
	saved [][]byte
}

func open(t *testing.T, saved [][]byte, snapshotEvery uint64) *soleVoterLog {
	l := &soleVoterLog{t: t, saved: saved}
	log, err := New(quorum.DefaultConfig(1), rand.New(rand.NewPCG(1, 2)), saved, snapshotEvery, &l.out)
	if err != nil {
		t.Fatal(err)
	}
	l.log = log
	l.log.Wake(0, &l.out)
	l.sync()
	if !l.log.Leading() {
		t.Fatal("a lone voter does not lead")
	}
	l.out = Output{}
	return l
}

// sync makes everything durable that is to be.
func (l *soleVoterLog) sync() {
	for l.out.Save != nil {
		if l.out.Save.Replace {
			l.saved = nil
		}
		l.saved = append(l.saved, l.out.Save.Records...)
		l.out.Save = nil
		l.log.Saved(&l.out)
	}
}

func topic(b byte) []metadata.Record {
	id := metadata.TopicID{15: b}
	return []metadata.Record{
		&metadata.AddTopic{ID: id, Name: string('a' + rune(b))},
		&metadata.Partition{Topic: id, Replicas: []metadata.NodeID{1}, ISR: []metadata.NodeID{1}, Leader: 1},
	}
}

func TestProposalCompletesOnceDurable(t *testing.T) {
	l := open(t, nil, 1000)
	l.log.Propose([][]metadata.Record{topic(1)}, 7, &l.out)
	if len(l.out.Completed) != 0 || l.log.Image().TopicCount() != 0 || l.log.ProposedImage().TopicCount() != 1 {
		t.Fatalf("before it is durable: kept %v, %d topics, %d to decide on", l.out.Completed, l.log.Image().TopicCount(), l.log.ProposedImage().TopicCount())
	}
	// A decision without records waits for the earlier proposals that it may depend on.
	l.log.Propose(nil, 8, &l.out)
	if len(l.out.Completed) != 0 {
		t.Fatalf("kept %v before what came first", l.out.Completed)
	}
	l.sync()
	if len(l.out.Completed) != 2 || l.out.Completed[0].Promise != 7 || l.out.Completed[1].Promise != 8 || l.out.Completed[0].Offset != l.log.Applied() {
		t.Errorf("kept %+v at %d", l.out.Completed, l.log.Applied())
	}
	if len(l.out.Deltas) != 1 || len(l.out.Deltas[0].Created) != 1 || l.log.Image().TopicCount() != 1 {
		t.Errorf("deltas %+v", l.out.Deltas)
	}
	l.out = Output{}
	l.log.Propose(nil, 9, &l.out)
	l.log.Read(10, &l.out)
	if len(l.out.Completed) != 2 {
		t.Errorf("with nothing to wait for: kept %+v", l.out.Completed)
	}
}

func TestSeveralBatchesAreOnePromise(t *testing.T) {
	l := open(t, nil, 1000)
	l.log.Propose([][]metadata.Record{topic(1), nil, topic(2)}, 7, &l.out)
	l.sync()
	if len(l.out.Completed) != 1 || l.log.Image().TopicCount() != 2 || !l.log.Settled() {
		t.Errorf("kept %+v, %d topics", l.out.Completed, l.log.Image().TopicCount())
	}
}

func TestALongLogBecomesASnapshot(t *testing.T) {
	l := open(t, nil, 5)
	for b := range byte(20) {
		l.log.Propose([][]metadata.Record{topic(b + 1)}, OperationID(b)+1, &l.out)
		l.sync()
	}
	if l.log.Quorum().Compacted() == 0 {
		t.Fatal("there is no snapshot")
	}
	again := open(t, l.saved, 5)
	if again.log.Image().Hash() != l.log.Image().Hash() || again.log.Image().TopicCount() != 20 {
		t.Errorf("after a restart %d topics, hash %x, want %x", again.log.Image().TopicCount(), again.log.Image().Hash(), l.log.Image().Hash())
	}
}

func TestNothingIsAppliedAfterAFailedEntry(t *testing.T) {
	for name, entry := range map[string][]byte{"undecodable": []byte("no records"), "inapplicable": metadata.Encode(topic(1))} {
		l := open(t, nil, 1000)
		l.log.Propose([][]metadata.Record{topic(1)}, 1, &l.out)
		want := l.log.ProposedImage().Hash()
		ticket, err := l.log.quorum.Propose(entry, &l.log.quorumOut)
		if err != nil {
			t.Fatal(err)
		}
		l.log.pending = append(l.log.pending, proposal{ticket: ticket})
		l.log.Propose([][]metadata.Record{topic(2)}, 2, &l.out)
		l.sync()
		if l.out.Err == nil || l.log.Image().Hash() != want || len(l.out.Deltas) != 1 || len(l.out.Completed) != 1 {
			t.Errorf("%s: error %v, %d deltas, completed %v; want an error after the first entry", name, l.out.Err, len(l.out.Deltas), l.out.Completed)
		}
	}
}

func TestLogIsBoundedInBytes(t *testing.T) {
	const entries = 4
	var saved [][]byte
	for b := range byte(20) {
		l := open(t, saved, 1000) // replayed entries count too
		l.log.maxLogBytes = entries * int64(len(metadata.Encode(topic(1))))
		l.log.Propose([][]metadata.Record{topic(b + 1)}, 1, &l.out)
		l.sync()
		q := l.log.Quorum()
		if got, want := q.Compacted() == q.Applied(), (b+1)%entries == 0; got != want {
			t.Fatalf("after %d entries: snapshot=%t, want %t", b+1, got, want)
		}
		saved = l.saved
	}
}
