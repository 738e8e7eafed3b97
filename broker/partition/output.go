package partition

import "github.com/pawlbroker/pawl/broker/partition/internal/local"

// The types that the table shares with its components. Package internal/local documents their fields.
type (
	Output       = local.Output       // the effects of a call to the Table, which the node carries out
	EventTime    = local.EventTime    // the time of an event
	LogEntry     = local.LogEntry     // a log message
	Reply        = local.Reply        // a response with its recipient
	AppendResult = local.AppendResult // the outcome of a LocalAppend
	ReadResult   = local.ReadResult   // the outcome of a LocalRead
	Verification = local.Verification // a request to a transaction coordinator; see Table.Verified
	Confirmation = local.Confirmation // the outcome of Table.Confirm
	ISRProposal  = local.ISRProposal  // a request to change an ISR; see Table.HandleISROutcome
	BrokerState  = local.BrokerState  // an ISR member with its broker epoch
	Follow       = local.Follow       // a partition's leader and fetch position, for the fetcher
	ProgressTo   = local.ProgressTo   // a follower's synced offset, for its leader
	Check        = local.Check        // a LeaderCheck with its recipient
	RepairTo     = local.RepairTo     // a repair message with its recipient
	Unavailable  = local.Unavailable  // a partition of an internal topic that has gone offline
	Stats        = local.Stats        // counters that only grow
	BrokerInfo   = local.BrokerInfo   // a registered broker; see Table.SetBrokers
)
