package script

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotetopic"
	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/simstore"
	"github.com/pawlbroker/pawl/sim/internal/checker/lastcopy"
)

// recoverRemote runs pawl recover remote in a new cluster with a store of its own. That must then serve the uploaded
// records, and new ones.
func recoverRemote(d *drill) {
	d.RunFor(noticeTime)
	store := d.newStore()
	d.elsewhere(1, store, func(other *site) {
		log := cmp.Or(d.Machines[0].Node.Image().RemoteLog(d.partition(tiered).Topic, 0), &metadata.RemoteLog{})
		other.start(other.Machines...)
		other.RunUntil(startLimit, func() bool { return hasKey(store, objstore.OwnerPrefix) })
		other.mustSucceed("pawl recover remote", d.copyTopic(other, store))
		other.RunFor(taskInterval)
		written := d.write(other, &drillTopic{name: tiered})
		other.RunFor(noticeTime)
		served, err := other.consume(tiered)
		uploaded, _ := d.consumeBelow(tiered, log.End()) // followAdvice checks errors
		missing := slices.DeleteFunc(append(d.checker.Protected(tiered, uploaded.Has), written...), served.Has)
		if err != nil || len(written) == 0 || len(missing) > 0 {
			other.Check.Violate(lastcopy.CheckKept, "a recovered topic is incomplete: it accepts %v and lacks %v: %v", written, missing, err)
		}
	})
}

// copyTopic creates the topic of the newest catalog in another cluster.
func (d *drill) copyTopic(to *site, store objstore.Store) error {
	newest := &storeclaim.Catalog{}
	for _, key := range d.store.Keys() {
		data, _ := d.store.Peek(key)
		if catalog, err := storeclaim.DecodeCatalog(data); err == nil && catalog.Written > newest.Written {
			newest = catalog
		}
	}
	markers, err := objstore.ListAll(store, objstore.OwnerPrefix)
	if len(markers) == 0 || len(newest.Topics) == 0 {
		return cmp.Or(err, objstore.ErrNotFound)
	}
	t, err := remotetopic.Survey(d.store, newest.Topics[0])
	if err != nil {
		return err
	}
	t.Replication, t.MaxListed = 1, pick(d.rng, 2, t.MaxListed)
	if err = t.PrepareObjects(store, d.rng); err == nil {
		_, id := objstore.ParseOwnerKey(markers[0].Key)
		to.command(anyNode, &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{t.Request(id)}, TimeoutMillis: 1000})
	}
	return err
}

func hasKey(store *simstore.Store, prefix string) bool {
	return slices.ContainsFunc(store.Keys(), func(key string) bool { return strings.HasPrefix(key, prefix) })
}
