package job

// Limits on overlapping commit groups, for every host that uses Begin. A write
// shares the next sync only if its group has begun, so many small groups must fit.
const (
	// MaxFlights is how many commit groups may be in flight.
	MaxFlights = 32
	// MaxLargeFlights is how many groups may be syncing their segments at once.
	MaxLargeFlights = 4
)
