module github.com/pawlbroker/pawl/workloads/e2e/systemtest/interop/librdkafka

go 1.27.0

require github.com/confluentinc/confluent-kafka-go/v2 v2.16.1
