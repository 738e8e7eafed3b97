ARG GO_IMAGE=golang:1.26
ARG DEBIAN_IMAGE=debian:stable-slim

FROM --platform=$BUILDPLATFORM $GO_IMAGE AS build
ARG TARGETARCH
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -ldflags=-s -o /out/pawl ./cmd/pawl && mkdir /out/volume

# The variant for Testcontainers' Kafka modules, which run shell scripts and edit those in /etc/confluent/docker.
FROM $DEBIAN_IMAGE AS testcontainers
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /out/pawl /usr/bin/pawl
COPY --from=build --chown=65532:65532 /out/volume /var/lib/pawl
COPY deploy/container.properties /etc/pawl/server.properties
COPY deploy/testcontainers/bin /usr/local/bin
COPY --chown=65532:65532 deploy/testcontainers/confluent /etc/confluent/docker
COPY deploy/testcontainers/confluent/run /etc/kafka/docker/run
# Rust's module writes its start script here.
COPY --from=build --chown=65532:65532 /out/volume /opt/kafka
USER 65532:65532
WORKDIR /tmp
CMD ["/etc/kafka/docker/run"]

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /out/pawl /usr/bin/pawl
COPY --from=build --chown=65532:65532 /out/volume /var/lib/pawl
COPY deploy/container.properties /etc/pawl/server.properties
# Kafka's examples keep their data in /tmp, and mount a server.properties here.
COPY --from=build --chown=65532:65532 /out/volume /tmp
ENV PAWL_CONFIG_DIR=/mnt/shared/config
USER 65532:65532
VOLUME /var/lib/pawl
EXPOSE 9092 9093 9644
ENTRYPOINT ["/usr/bin/pawl"]
CMD ["serve", "--config", "/etc/pawl/server.properties"]
