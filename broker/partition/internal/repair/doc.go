// Package repair finds corruption in a broker's logs and repairs it from other replicas.
//
//   - A suspect is a range of a log that may be corrupt. Failed reads, the scrub and reports of fetchers add suspects.
//   - An attempt inspects one suspect and, if it is corrupt, writes another replica's batches over it (a patch).
//   - A pass makes an attempt at each suspect of a log. If some remain corrupt, or there is no replica to ask, the
//     repair is stalled, and another pass follows after a backoff.
//   - A recopy is the last resort: the replica discards its log and fetches all of it from the leader.
//
// A partition stays in service during a short repair. After that it goes offline and tells the controller, which
// removes the replica from the ISR and ELR. It returns to service once a repair or a recopy has succeeded.
package repair
