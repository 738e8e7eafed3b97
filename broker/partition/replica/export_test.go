package replica

const ElectionGrace = electionGrace
