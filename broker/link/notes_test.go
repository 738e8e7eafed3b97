package link

import (
	"fmt"
	"slices"
	"testing"
)

func TestARareNoteSurvivesManyLikeOnes(t *testing.T) {
	rare := Note{Subject: "user alice", Text: "passwords cannot be copied"}
	notes := []Note{rare}
	for i := range 2 * maxNotes {
		notes = append(notes, Note{Subject: fmt.Sprintf("partition t%d-0", i), Text: "was written recently"})
	}
	if !slices.Contains(mergeNotes(notes), rare) {
		t.Error("the note is omitted")
	}
}
