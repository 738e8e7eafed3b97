package replication

// blind lists the checks whose violations are ignored. It is empty in a normal build. Mutation
// tests (sim/zoo) patch this line to disable a check, to show that other checks detect the same
// bug.
var blind = []string{}
