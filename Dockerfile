ARG GO_IMAGE=golang:1.27
ARG DEBIAN_IMAGE=debian:stable-slim

FROM --platform=$BUILDPLATFORM $GO_IMAGE AS build
ARG TARGETARCH
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -ldflags=-s -o /out/pawl ./cmd/pawl
# The directories that a node may write to: pawl's own, and those at which Kafka's images have their volumes. A new volume
# takes its owner from them. Group 0 is for platforms that choose the user, such as OpenShift.
WORKDIR /out/common
RUN mkdir -p var/lib/pawl pawl-dev var/lib/kafka/data bitnami/kafka/data tmp/kraft-combined-logs tmp/kafka-logs && \
    chown -R 65532:0 var/lib/* pawl-dev bitnami && chmod -R g=u var/lib/* pawl-dev bitnami && chmod -R 1777 tmp
# Rust's Testcontainers module writes its start script to /opt/kafka.
WORKDIR /out/testcontainers
RUN mkdir -p opt/kafka etc/confluent etc/pawl && cp -R /src/deploy/testcontainers/confluent etc/confluent/docker && \
    cat /src/deploy/container.properties /src/deploy/testcontainers/server.properties >etc/pawl/server.properties && \
    chown -R 65532:0 opt/kafka etc/confluent && chmod -R g=u opt/kafka etc/confluent

# The variant for Testcontainers' Kafka modules, which run shell scripts and edit those in /etc/confluent/docker.
FROM $DEBIAN_IMAGE AS testcontainers
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /out/pawl /usr/bin/pawl
COPY --from=build /out/common /
COPY deploy/testcontainers/bin /usr/local/bin
COPY --from=build /out/testcontainers /
COPY deploy/testcontainers/confluent/run /etc/kafka/docker/run
ENV IN_PAWL_IMAGE=true
USER 65532:65532
WORKDIR /tmp
CMD ["/etc/kafka/docker/run"]

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /out/pawl /usr/bin/pawl
COPY --from=build /out/common /
COPY deploy/container.properties /etc/pawl/server.properties
ENV IN_PAWL_IMAGE=true
# Kafka's examples mount a server.properties here.
ENV PAWL_CONFIG_DIR=/mnt/shared/config
USER 65532:65532
VOLUME /var/lib/pawl
EXPOSE 9092 9093 9644
ENTRYPOINT ["/usr/bin/pawl"]
CMD ["serve", "--config", "/etc/pawl/server.properties"]
