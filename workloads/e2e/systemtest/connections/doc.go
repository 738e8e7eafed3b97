// Package connections measures what a real pawl process spends on each connection and
// request when it has many connections. Its test needs Linux and the build tag scale.
package connections
