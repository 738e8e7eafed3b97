package job

import "fmt"

// Dir is the position of a data directory among those of a node. Each has a store and I/O queues
// of its own, except that all share the queue Reads. Directory 0 holds the metadata log.
type Dir uint8

// MaxDirs is how many data directories a node may have.
const MaxDirs = 64

// InDir is a job for a directory other than 0. Its Result has the inner job and the directory.
type InDir struct {
	Dir Dir
	Job
}

func (j InDir) String() string { return fmt.Sprintf("%s dir=%d", j.Job, j.Dir) }

// In addresses a job to a directory.
func In(dir Dir, j Job) Job {
	if dir == 0 {
		return j
	}
	return InDir{dir, j}
}

// Unwrap is the inverse of In.
func Unwrap(j Job) (Dir, Job) {
	if in, ok := j.(InDir); ok {
		return in.Dir, in.Job
	}
	return 0, j
}
