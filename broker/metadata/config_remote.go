package metadata

import "github.com/pawlbroker/pawl/internal/objstore"

// RemoteStorageEnabled reports whether the node has an object store for tiered topics.
func (b BrokerConfig) RemoteStorageEnabled() bool {
	return b.Bool("remote.log.storage.system.enable") && b.Text("pawl.remote.url") != ""
}

func checkRemoteURL(value string) error {
	if value == "" {
		return nil
	}
	if _, err := objstore.ParseURL(value); err != nil {
		return secretValueError{err}
	}
	return nil
}

// secretValueError rejects a value that messages must not quote, because a user may have put a secret in it.
type secretValueError struct{ error }
