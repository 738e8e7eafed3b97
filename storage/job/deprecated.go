package job

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use InFlightCommit.
type Flight = InFlightCommit

// Deprecated: Use MaxInFlightCommits.
const MaxFlights = MaxInFlightCommits

// Deprecated: Use MaxLargeInFlightCommits.
const MaxLargeFlights = MaxLargeInFlightCommits
