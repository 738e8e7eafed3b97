package producer

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/pawlbroker/pawl/internal/testutil/scripttest"
	"github.com/pawlbroker/pawl/storage/record"
)

// TestStories runs the stories in testdata: each batch is checked and, if it is
// new, added at the log end.
func TestStories(t *testing.T) {
	scripttest.Walk(t, "testdata", func(t *testing.T, path string) {
		var s State
		var end record.Offset
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			var sb strings.Builder
			switch d.Cmd {
			case "batch", "reject":
				var id, epoch, first, count int64
				d.ScanArgs(t, "id", &id)
				d.ScanArgs(t, "epoch", &epoch)
				d.ScanArgs(t, "first", &first)
				d.ScanArgs(t, "records", &count)
				b := Batch{ID: record.ProducerID(id), Epoch: record.ProducerEpoch(epoch), First: record.Sequence(first), Last: record.Sequence(first).Add(int32(count) - 1)}
				d.MaybeScanArgs(t, "connection", &b.Connection)
				if d.Cmd == "reject" {
					s.RecordRejection(b, 0)
					break
				}
				base, next, err := s.Check(b, end == 0)
				switch {
				case err != nil:
					fmt.Fprintf(&sb, "error: %v\n", err)
				case base >= 0:
					fmt.Fprintf(&sb, "repeats [%d,%d)\n", base, next)
				default:
					b.Base, b.Next = end, end+record.Offset(count)
					end = b.Next
					s.Add(b, 0)
					fmt.Fprintf(&sb, "new at %d\n", b.Base)
				}
			case "durable":
				s.SetHighWatermark(end)
			case "rollback":
				var to int64
				d.ScanArgs(t, "end", &to)
				end = record.Offset(to)
				s.Rollback(end)
			case "expire":
				s.Expire(1)
			case "restart":
				again, err := RestoreParts(s.Snapshot(), nil, 0)
				if err != nil {
					t.Fatal(err)
				}
				s = again
			default:
				t.Fatalf("unknown command %s", d.Cmd)
			}
			return sb.String()
		})
	})
}

func TestSequenceWrapsToZero(t *testing.T) {
	var s State
	const top = 1<<31 - 1
	s.Add(Batch{ID: 1, First: top - 1, Last: top, Base: 0, Next: 2}, 0)
	if _, _, err := s.Check(Batch{ID: 1, First: 0, Last: 4}, false); err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.Check(Batch{ID: 1, First: 1, Last: 4}, false); !errors.Is(err, ErrOutOfOrder) {
		t.Fatalf("got %v", err)
	}
}

func FuzzRestore(f *testing.F) {
	var s State
	s.Add(Batch{ID: 7, First: 0, Last: 4, Base: 0, Next: 5}, 0)
	f.Add(s.Snapshot())
	s.StampLastWrites(0, 1)
	f.Add(s.Snapshot())
	f.Add(twoTransactions().Snapshot())
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := RestoreParts(data, nil, 0)
		if err != nil {
			return
		}
		again, err := RestoreParts(s.Snapshot(), nil, 0)
		if err != nil {
			t.Fatalf("snapshot of a restored state: %v", err)
		}
		if a, b := s.Hash(1<<62), again.Hash(1<<62); a != b {
			t.Fatalf("hash %x, restored %x", a, b)
		}
	})
}
