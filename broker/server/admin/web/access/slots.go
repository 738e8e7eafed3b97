package access

import (
	"context"
	"net/http"
	"sync"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

// Slots is a semaphore of which one owner, usually a Caller.Owner, can hold only a share. An owner's further requests
// wait behind its own, so they delay no other owner.
type Slots struct {
	name     string
	perOwner int
	all      chan struct{}

	mu     sync.Mutex
	shares map[string]*share // by owner
}

type share struct {
	slots    chan struct{}
	requests int // that hold a slot or wait for one
}

// NewSlots returns free slots. name is a plural noun for what holds them.
func NewSlots(name string, total, perOwner int) *Slots {
	return &Slots{name: name, perOwner: perOwner, all: make(chan struct{}, total), shares: map[string]*share{}}
}

// Acquire waits for a slot. If ctx ends first, the error names the limit.
func (s *Slots) Acquire(ctx context.Context, owner string) (release func(), err error) {
	own := s.addRequests(owner, 1)
	if !take(ctx, own) {
		s.addRequests(owner, -1)
		return nil, Errorf(http.StatusServiceUnavailable, "too many concurrent %s: the limit is %d for one client; try again", s.name, s.perOwner)
	}
	leave := func() {
		<-own
		s.addRequests(owner, -1)
	}
	if !take(ctx, s.all) {
		leave()
		return nil, Errorf(http.StatusServiceUnavailable, "too many concurrent %s: the limit is %d on this node; try again", s.name, cap(s.all))
	}
	return func() {
		<-s.all
		leave()
	}, nil
}

func take(ctx context.Context, slots chan<- struct{}) bool {
	select {
	case slots <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// addRequests returns an owner's slots, which exist while it has requests.
func (s *Slots) addRequests(owner string, n int) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.shares[owner]
	if own == nil {
		own = &share{slots: make(chan struct{}, s.perOwner)}
		s.shares[owner] = own
	}
	if own.requests += n; own.requests == 0 {
		delete(s.shares, owner)
	}
	return own.slots
}

// PerAddress returns a handler that runs next in a slot of the request's IP address.
func (s *Slots) PerAddress(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		release, err := s.Acquire(r.Context(), remoteAddr(r).String())
		if err != nil {
			http.Error(w, err.Error(), statusOf(err))
			return
		}
		defer release()
		next.ServeHTTP(w, r)
	})
}

func (s *Slots) limits(nextStep string) []health.Limit {
	s.mu.Lock()
	defer s.mu.Unlock()
	used := map[string]int{}
	for owner, own := range s.shares {
		used[owner] = len(own.slots)
	}
	return SharedLimits(s.name, used, cap(s.all), s.perOwner, nextStep)
}

// SharedLimits describes the use of a resource by all owners together, and by the one that has the most.
func SharedLimits(name string, usedByOwner map[string]int, total, perOwner int, nextStep string) []health.Limit {
	var sum, most int
	var largest string
	for owner, used := range usedByOwner {
		sum += used
		if used > most || used == most && owner < largest {
			largest, most = owner, used
		}
	}
	return []health.Limit{
		{Name: name, Used: int64(min(sum, total)), Max: int64(total), NextStep: nextStep},
		{Name: name + " of " + largest, Used: int64(most), Max: int64(perOwner), NextStep: nextStep},
	}
}
