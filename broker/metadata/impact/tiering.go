package impact

import "fmt"

// DisableTiering returns the effect of disabling tiering while a replica has skipped the uploaded records below an offset.
func DisableTiering(topic string, partition, node int32, below int64) Effect {
	return Effect{
		Kind: Unreadable, Subject: fmt.Sprintf("%s/%d", topic, partition), Setting: "remote.storage.enable", Temporary: true,
		Reason: fmt.Sprintf("node %d lacks those below offset %d, which other replicas have on disk", node, below),
	}
}

// Evict returns the effect of giving up a deleted topic, or else a held retention, before the time of the trash has passed.
func Evict(topic string, deleted bool, cause string) Effect {
	what := "its lowered retention was applied early"
	if deleted {
		what = "it was purged from the trash early"
	}
	return Effect{Kind: Irreversible, Subject: topic, Reason: what + ", because " + cause}
}
