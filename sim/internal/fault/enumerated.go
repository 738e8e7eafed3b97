package fault

import "github.com/pawlbroker/pawl/sim/swarm"

// enumerated maps each fault constant of package swarm, such as swarm.Kill, to its implementation. The
// list is closed: a new fault is added by name, with register.
var enumerated = [swarm.FaultKinds]kind{
	swarm.Kill:      {inject: kill, counter: "kill"},
	swarm.KillAgain: {inject: killWhileStarting, counter: "kill soon after a kill"},
	swarm.KillAll:   {inject: killAll, counter: "kill everywhere", clusterWide: true},
	swarm.Power:     {inject: cutPower, counter: "power cut"},
	swarm.Blackout:  {inject: cutPowerEverywhere, counter: "power cut everywhere", clusterWide: true},
	swarm.Restart:   {inject: restart, counter: "restart"},
	swarm.Rolling:   {inject: restartRolling, counter: "rolling restart", clusterWide: true},
	swarm.Pause:     {inject: pause, counter: "pause", disturbs: targetNode},
	swarm.LongPause: {inject: pauseLong, counter: "pause longer than a session", disturbs: targetNode},
	swarm.Throttle:  {inject: throttle, counter: "process throttled", disturbs: targetNode},

	swarm.WallStep:       {inject: stepWallClock, counter: "wall clock step", unpaced: true},
	swarm.Drift:          {inject: drift, counter: "clock drifts", unpaced: true},
	swarm.ExcessiveDrift: {inject: driftBeyondBound, counter: "clock beyond the bound", unpaced: true},
	swarm.Suspend:        {inject: suspend, counter: "machine suspended"},

	swarm.SyncError:  {inject: failSync, counter: "disk: sync error"},
	swarm.SyncFull:   {inject: fillAtSync, counter: "disk: full at a sync"},
	swarm.ReadError:  {inject: failRead, counter: "disk: read error"},
	swarm.WriteError: {inject: failWrite, counter: "disk: write error"},
	swarm.NameError:  {inject: failDirectoryCall, counter: "disk: name error"},
	swarm.DiskFull:   {inject: fillDisk, counter: "disk: no space"},
	swarm.ReadOnly:   {inject: remountReadOnly, counter: "disk: read-only"},
	swarm.NoFiles:    {inject: exhaustDescriptors, counter: "disk: too many files"},
	swarm.SlowDisk:   {inject: slowDisk, counter: "slow disk"},
	swarm.HungDisk:   {inject: hangDisk, counter: "disk hangs"},

	swarm.BitRot:         {inject: corrupt, counter: "disk: bit flip"},
	swarm.BadSector:      {inject: corrupt, counter: "broken sector"},
	swarm.LostWrite:      {inject: corrupt, counter: "disk: lost write"},
	swarm.StrayWrite:     {inject: corrupt, counter: "disk: stray write"},
	swarm.Wipe:           {inject: wipe, counter: "disk wiped"},
	swarm.Rollback:       {inject: rollBack, counter: "files rolled back"},
	swarm.FileCorruption: {inject: corruptFile, counter: "file damaged"},

	swarm.Reset:     {inject: resetClientConnection, counter: "net: connection reset", unpaced: true},
	swarm.PeerReset: {inject: resetPeerConnection, counter: "connection between nodes reset", unpaced: true},
	swarm.ResetAll:  {inject: resetAllConnections, counter: "net: all connections of a node reset"},
	swarm.LostReply: {inject: loseResponse, counter: "net: lost response", unpaced: true},
	swarm.Refuse:    {inject: refuseConnections, counter: "net: node refuses connections"},
	swarm.Late:      {inject: delayMessage, counter: messageDelayed, clusterWide: true},

	swarm.HalfOpen:   {inject: onClientLink(blockEitherWay), counter: "net: half-open link"},
	swarm.Cut:        {inject: onClientLink(blockBothWays), counter: "net: cut link"},
	swarm.SlowLink:   {inject: onClientLink(addLatency), counter: "net: slow link"},
	swarm.OneWay:     {inject: onPeerLink(blockOneWay), counter: "node deaf to another"},
	swarm.SlowPeer:   {inject: onPeerLink(addLatency), counter: "slow link between nodes"},
	swarm.BlackHole:  {inject: onAnyLink(dropLargePackets), counter: "net: large packets swallowed"},
	swarm.NarrowLink: {inject: onAnyLink(limitBandwidth), counter: "net: narrow link"},
	swarm.Flap:       {inject: onAnyLink(flap), counter: "net: link comes and goes"},

	swarm.Isolate:   {inject: isolate, counter: "leader isolated"},
	swarm.Partition: {inject: split, counter: "nodes in two parts", clusterWide: true},
	swarm.Bridge:    {inject: bridge, counter: "nodes with a bridge", clusterWide: true},

	swarm.HealPeriod: {inject: startHealPeriod, counter: "respite", clusterWide: true, disturbs: noNode, unpaced: true},
	swarm.Absence:    {inject: healBeforeOutage, counter: "one node away, and nothing else wrong", disturbs: noNode, unpaced: true},
}
