// Package descriptors reads the process's limit on file descriptors.
package descriptors

// assumedLimit is used where the limit is unknown.
const assumedLimit = 1024
