package link

import (
	"slices"
	"testing"
)

func TestPartitionThatGotNoRecordsIsFetchedFirst(t *testing.T) {
	served, starved := beginCopy(pair{}), beginCopy(pair{})
	if err := served.add(parseLog("0:a=1"), 1000); err != nil {
		t.Fatal(err)
	}
	served.sourceStable, starved.sourceStable = 9, 9
	f := fetcher{runner: &runner{}, copies: []*partitionCopy{served, starved}}
	const wasFull = true
	if f.pace(wasFull); !slices.Equal(f.copies, []*partitionCopy{starved, served}) {
		t.Error("the partition that has filled the response is first again")
	}
}
