package host

import "github.com/pawlbroker/pawl/storage/vfs"

// ReadIdentity returns the owner of a data directory without changing it. An error matches
// ErrDirectory if the directory is Apache Kafka's.
func ReadIdentity(fsys vfs.FS) (Identity, error) {
	if err := rejectKafkaDirectory(fsys); err != nil {
		return Identity{}, err
	}
	id, _, err := CheckIdentity(fsys)
	return id, err
}
