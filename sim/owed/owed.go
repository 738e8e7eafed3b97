// Package owed holds aliases for the simulator's liveness checker.
//
// Deprecated: the checker is internal. sim.Run applies it and reports in Result.Violation.
package owed

import "github.com/pawlbroker/pawl/sim/internal/checker/liveness"

type (
	// Customer is the probe client that calls each API on a healed cluster.
	Customer = liveness.Prober
	// Inquirer calls the describe APIs while faults are active.
	Inquirer = liveness.DescribeProbe
	// Truth is the state with which responses of the describe APIs are compared.
	Truth = liveness.ActualState
)

// Patience is the request timeout of the probe client.
const Patience = liveness.ClientTimeout
