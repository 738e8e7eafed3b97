// The system tests and the benchmarks. This file lists only the dependencies that the product lacks: go.work supplies
// the product and the others. Add one with go get, since go mod tidy does not read go.work.
module github.com/pawlbroker/pawl/workloads/e2e

go 1.27.0

require (
	github.com/twmb/franz-go/pkg/sasl/kerberos v1.1.1
	github.com/twmb/franz-go/pkg/sr v1.10.1
)
