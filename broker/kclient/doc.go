// Package kclient is a blocking, request-level client of pawl or Apache Kafka. It routes requests to leaders and
// coordinators, describes groups, and defines lag and which failures are retriable.
//
// The package is deterministic. A Transport carries its requests, and a Runtime provides time and concurrency: package
// franz has both for a real cluster, and the simulator's packages sequential and coroutine for a simulated one.
//
// A method makes one attempt and caches nothing. The caller repeats a whole step with Retry, so that each attempt looks
// up the leaders and coordinators again. Only At can keep them, in a Cache.
package kclient
