# Flotilla on an empty base: one static binary, no shell, not root.
#
#   docker build -t flotilla .
#   docker run --rm -p 127.0.0.1:7070-7148:7070-7148 flotilla      # a development cluster; see docs/start/install.md

FROM golang:1.27 AS build
WORKDIR /src
# The modules change less often than the code, so they get a layer of their own.
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION=
ARG COMMIT=
RUN CGO_ENABLED=0 go build -trimpath -gcflags=all=-dwarf=false -ldflags "-s -w -X main.version=${VERSION} -X main.commit=${COMMIT}" -o /out/flotilla ./cmd/flotilla
# An empty folder to become the data directory: a new volume takes over its owner, and the empty base has no chown.
RUN mkdir -p /out/data

FROM scratch
LABEL org.opencontainers.image.title="Flotilla" \
      org.opencontainers.image.description="A Raft-replicated distributed log" \
      org.opencontainers.image.licenses="Apache-2.0"
COPY --from=build /out/flotilla /flotilla
COPY --from=build --chown=65532:65532 /out/data /var/lib/flotilla
USER 65532:65532
ENV FLOTILLA_BROKER_DATA_DIR=/var/lib/flotilla
VOLUME ["/var/lib/flotilla"]
# A broker's default ports (gRPC, replication, gossip, Kafka), then those that clients of the development cluster need.
EXPOSE 7070 7071 7072 7072/udp 9092 7073 7074 7075 7076 7080 7083 7090 7093 7100 7101 7102 7103 7104 7105 7106 7107 7108 7109 7110 7128 7148
# A broker gets ten seconds to hand its leaderships over before Docker kills it; 20 s is the program's own bound.
STOPSIGNAL SIGTERM
# A broker that still waits for the others is starting, and not unhealthy, however long that takes.
# Later, a minute of silence makes it unhealthy.
HEALTHCHECK --interval=5s --timeout=5s --start-period=24h --retries=12 CMD ["/flotilla", "health", "--timeout", "4s"]
ENTRYPOINT ["/flotilla"]
# A development cluster, or a broker if the environment configures one.
CMD ["container"]
