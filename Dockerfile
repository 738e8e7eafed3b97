FROM --platform=$BUILDPLATFORM golang:1.26 AS build
ARG TARGETARCH
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -ldflags=-s -o /out/pawl ./cmd/pawl && mkdir /out/volume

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
