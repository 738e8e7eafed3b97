package replication

// blind lists the checks whose violations are ignored. The zoo fills it in, to test that
// other checks also kill a mutant.
var blind = []string{}
