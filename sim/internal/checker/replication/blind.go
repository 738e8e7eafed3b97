package replication

// isBlind reports whether the violations of a check are ignored. A mutant (sim/mutants) may replace the body, to show that
// other checks detect the same bug.
func isBlind(check string) bool {
	return false
}
