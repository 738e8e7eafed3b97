//go:build outages

package outages

import "flag"

// binDir has what make builds and downloads.
const binDir = "../../../../bin"

// These flags apply both in sandboxes and on loopback.
var (
	pawlBinary = flag.String("pawl", binDir+"/pawl", "absolute path of the pawl binary for nodes and commands")
	burners    = flag.Int("burners", -1, "busy processes in each healthy row (default none), and in the test of false fencing (default two per core)")
)
