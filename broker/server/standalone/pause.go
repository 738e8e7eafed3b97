package standalone

// Pause freezes the broker, for fault injection. Its connections stay open. release
// either resumes it or stops it as in a crash; Wait then returns once it has stopped.
func (b *Broker) Pause() (release func(kill bool)) { return b.host.Pause() }
