// Package examples tests applications against pawltest's cluster in memory. It is a module of its own, as an
// application is. Run it with:
//
//	go test -tags synctests
//
// The tag makes franz-go use mutexes that testing/synctest can wait for.
package examples
