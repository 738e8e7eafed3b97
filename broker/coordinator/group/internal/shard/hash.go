package shard

import "math"

// Hash is the state of a 64-bit FNV-1a hash. Its methods return the state after a value has been added.
type Hash uint64

const (
	InitialHash Hash = 14695981039346656037 // the initial state
	fnvPrime    Hash = 1099511628211
)

func (h Hash) AddInt(v int64) Hash {
	for range 8 {
		h = (h ^ Hash(v&math.MaxUint8)) * fnvPrime
		v >>= 8
	}
	return h
}

func (h Hash) AddString(s string) Hash {
	h = h.AddInt(int64(len(s)))
	for i := range len(s) {
		h = (h ^ Hash(s[i])) * fnvPrime
	}
	return h
}

// HashBytes returns the FNV-1a hash of b.
func HashBytes(b []byte) uint64 {
	h := InitialHash
	for _, c := range b {
		h = (h ^ Hash(c)) * fnvPrime
	}
	return uint64(h)
}
