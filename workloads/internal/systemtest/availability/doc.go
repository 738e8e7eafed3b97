// Package availability tests real pawl processes with slow links, stalled nodes and a
// busy machine. The tests take minutes and need a build tag: run `make availability`.
package availability
