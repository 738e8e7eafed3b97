package host

import (
	"fmt"
	"path"
	"regexp"
	"slices"

	"github.com/pawlbroker/pawl/storage/vfs"
)

var (
	// kafkaNames are entries of a data directory that only Apache Kafka creates.
	kafkaNames = []string{
		".kafka_cleanshutdown", "__cluster_metadata-0", "bootstrap.checkpoint", "cleaner-offset-checkpoint",
		"log-start-offset-checkpoint", "recovery-point-offset-checkpoint", "replication-offset-checkpoint",
	}
	kafkaPartitionDir  = regexp.MustCompile(`-\d+$`)
	kafkaPartitionFile = regexp.MustCompile(`^(partition\.metadata|\d{20}\.log)$`)
)

// rejectKafkaDirectory returns ErrDirectory if the directory is Apache Kafka's.
// The two share the format of meta.properties, so pawl would otherwise serve an
// empty cluster under Kafka's cluster id, and create subdirectories that stop
// Kafka from starting. It writes nothing.
func rejectKafkaDirectory(fsys vfs.FS) error {
	names, err := fsys.List(".")
	if err != nil {
		return err
	}
	if slices.Contains(names, "quorum") {
		return nil // pawl already has data here, which must stay accessible
	}
	for _, name := range names {
		if kafkaPartitionDir.MatchString(name) {
			files, _ := fsys.List(name) // an entry that cannot be listed is no evidence
			if i := slices.IndexFunc(files, kafkaPartitionFile.MatchString); i >= 0 {
				return kafkaDirectoryError(path.Join(name, files[i]))
			}
		}
		if slices.Contains(kafkaNames, name) {
			return kafkaDirectoryError(name)
		}
	}
	return nil
}

func kafkaDirectoryError(evidence string) error {
	return wrongOwnerError{fmt.Errorf("%w: it belongs to Apache Kafka (found %s), whose files pawl cannot read; nothing was changed; name an empty directory with --data-dir, or in a container mount a new volume instead",
		ErrDirectory, evidence)}
}
