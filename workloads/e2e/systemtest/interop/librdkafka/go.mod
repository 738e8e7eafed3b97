module github.com/pawlbroker/pawl/workloads/e2e/systemtest/interop/librdkafka

go 1.26.0

require github.com/confluentinc/confluent-kafka-go/v2 v2.11.1
