// Command pawlsim runs a pawl cluster in a deterministic simulation with fault
// injection. A seed always reproduces the same run.
package main

import (
	"os"

	"github.com/pawlbroker/pawl/sim/cli"
)

func main() { os.Exit(cli.Main(os.Args[1:], os.Stdout, os.Stderr)) }
