package storage

import "testing"

func TestSearchNear(t *testing.T) {
	for n := range int64(20) {
		for want := range n + 1 {
			for guess := int64(-1); guess <= n+1; guess++ {
				got := searchNear(n, guess, func(i int64) bool {
					if i < 0 || i >= n {
						t.Fatalf("probed %d of %d", i, n)
					}
					return i >= want
				})
				if got != want {
					t.Fatalf("n=%d guess=%d: got %d, want %d", n, guess, got, want)
				}
			}
		}
	}
}
