package objstore

import "encoding/hex"

// OwnerPrefix begins the key of the object that marks a store as the tiered storage of a cluster.
const OwnerPrefix = "owners/"

// OwnerKey returns the key of a cluster's marker. An id that cannot be part of a key is given in hexadecimal.
func OwnerKey(clusterID string) string {
	if CheckKey(clusterID) != nil {
		return OwnerPrefix + hex.EncodeToString([]byte(clusterID))
	}
	return OwnerPrefix + clusterID
}
