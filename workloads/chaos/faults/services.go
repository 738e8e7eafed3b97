package faults

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

// ServiceTraffic counts the application's requests to the HTTP services, and fails them during an outage. It is safe
// for concurrent use.
type ServiceTraffic struct {
	mu       sync.Mutex
	requests map[localcluster.Service]int
	latest   map[localcluster.Service]time.Time // of the requests
	down     localcluster.Service               // or ""
}

// Fails counts a request, and reports whether it must fail.
func (s *ServiceTraffic) Fails(service localcluster.Service) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.requests == nil {
		s.requests, s.latest = map[localcluster.Service]int{}, map[localcluster.Service]time.Time{}
	}
	s.requests[service]++
	s.latest[service] = time.Now()
	return s.down == service
}

func (s *ServiceTraffic) count(service localcluster.Service) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests[service]
}

func (s *ServiceTraffic) idleTime(service localcluster.Service) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.latest[service])
}

func (s *ServiceTraffic) setDown(service localcluster.Service) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.down = service
}

// failUsedServices injects the outage of each service once the application has used it. These faults are not in the
// schedule, which is thus the same for all applications.
func (j *injection) failUsedServices(selected []string) error {
	for _, name := range selected {
		service := kinds[name].service
		if service == "" || slices.Contains(j.failedServices, service) || j.Services.count(service) == 0 {
			continue
		}
		j.failedServices = append(j.failedServices, service)
		j.step = step{fault: name, start: j.end, end: j.end, pick: j.Seed}
		if err := j.runStep(); err != nil {
			return err
		}
	}
	return nil
}

// failService exposes a program that skips a record, or stops, when an HTTP request fails.
func failService(j *injection, service localcluster.Service) (string, error) {
	const (
		cacheTime = 2 * time.Second // without a request, after which the program is assumed to cache the responses
		length    = 8 * time.Second // from the first request; it outlasts the default retries of Confluent's clients
	)
	j.Services.setDown(service)
	defer j.Services.setDown("")
	before := j.Services.count(service)
	isHit := func() bool { return j.Services.count(service) > before }
	j.delay(cacheTime-j.Services.idleTime(service), isHit)
	var restarted string
	if !isHit() && j.emptyCaches(isHit) {
		restarted = ", after restarting every instance to empty its cache"
		j.delayUntil(isHit)
	}
	if !isHit() {
		j.miss(fmt.Sprintf("no process sent a request to the %s, even after a restart", service))
		return "restarted every instance to empty its cache", nil
	}
	j.delay(length, never)
	return fmt.Sprintf("failed the requests to the %s with status 503 for %v%s", service, length, restarted), nil
}

// emptyCaches restarts every instance. It first lets them commit their work, so that the new processes begin with
// records that are not yet in the output. It returns false, and restarts none, if the service is hit meanwhile.
func (j *injection) emptyCaches(isHit func() bool) bool {
	const quietTime = 400 * time.Millisecond // a Produce that is under way may be written without an acknowledgement
	defer j.Work.PauseInput()()
	paused := j.Relay.Now()
	j.delay(quietTime, never)
	if j.hasSent(hasCommitted) {
		j.delay(maxDelay, func() bool { return isHit() || j.Relay.Idle() >= quietTime && !j.Work.HasUncommitted() })
	}
	if isHit() {
		return false
	}
	wasDrained := !j.Work.HasUncommitted()
	instances := j.runningInstances()
	for _, i := range instances {
		i.current.cancel()
	}
	j.delay(GracePeriod, func() bool {
		return !slices.ContainsFunc(instances, func(i *Instance) bool { return !i.current.returned.Load() })
	})
	// Work counts only acknowledged output.
	mayHaveWritten := j.hasSent(func(r *relay.Request) bool {
		return isProduce(r) && r.Time > paused && r.State != relay.Completed && !r.IsWeaklyAcknowledged()
	})
	if j.Work.HasUncommitted() || mayHaveWritten {
		j.miss("the restarted program began with records that it had already processed")
		j.retriable = wasDrained
	}
	for _, i := range instances {
		i.Crash()
		i.start()
	}
	return true
}

func failRegistry(j *injection) (string, error) { return failService(j, localcluster.Registry) }
func failProxy(j *injection) (string, error)    { return failService(j, localcluster.Proxy) }
