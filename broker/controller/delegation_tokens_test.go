package controller

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker/access/delegation"
	"github.com/pawlbroker/pawl/broker/metadata"
)

func withRecords(t *testing.T, image metadata.Image, records []metadata.Record) metadata.Image {
	image, _, err := metadata.Apply(image, image.Offset()+1, records)
	if err != nil {
		t.Fatal(err)
	}
	return image
}

// imageWithTokens has tokens of User:a that expire at time 100.
func imageWithTokens(t *testing.T, count int) metadata.Image {
	var records []metadata.Record
	for i := range count {
		records = append(records, &metadata.DelegationToken{ID: fmt.Sprint(i), Requester: "User:a", Expires: 100})
	}
	return withRecords(t, metadata.Image{}, records)
}

func TestTokensAreLimited(t *testing.T) {
	c, half, full := New(DefaultConfig()), imageWithTokens(t, maxTokensPerRequester), imageWithTokens(t, maxTokens)
	if _, err := c.makeRoomForToken(half, "User:a"); !errors.Is(err, metadata.ErrPolicyViolation) {
		t.Errorf("a requester at its limit gets %v", err)
	}
	if _, err := c.makeRoomForToken(half, "User:b"); err != nil {
		t.Errorf("another requester gets %v", err)
	}
	if _, err := c.makeRoomForToken(full, "User:b"); !errors.Is(err, metadata.ErrPolicyViolation) {
		t.Errorf("a full cluster returns %v", err)
	}
	c.Wall = 101
	if removals, err := c.makeRoomForToken(full, "User:a"); len(removals) != 1 {
		t.Errorf("got %v and %v, want the removal of one expired token", removals, err)
	}
}

func TestExpiredTokensAreRemovedInParts(t *testing.T) {
	image := imageWithTokens(t, 1200)
	if removals := new(delegation.Sweeper).Sweep(image, 1, 100); len(removals) > 0 {
		t.Errorf("%d valid tokens are removed", len(removals))
	}
	sweeper := delegation.Sweeper{IntervalMillis: 1000}
	var sizes []int
	for range 4 {
		removals := sweeper.Sweep(image, 1, 101)
		sizes = append(sizes, len(removals))
		image = withRecords(t, image, removals)
	}
	if want := []int{500, 500, 200, 0}; !slices.Equal(sizes, want) {
		t.Errorf("the sweeps remove %v tokens, want %v", sizes, want)
	}
}
