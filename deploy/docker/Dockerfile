# syntax=docker/dockerfile:1
# Builds the image for SERVICE: gateway, ingest, fanout, search, audit, workflow, media or apiary.
#
#   docker build -f deploy/docker/Dockerfile --build-arg SERVICE=gateway -t apiary/gateway:dev .
ARG GO=1.26
FROM --platform=$BUILDPLATFORM golang:${GO}-bookworm AS build
WORKDIR /src
# Download dependencies first so that all images share this layer.
COPY go.work go.work.sum ./
COPY proto/go.mod proto/go.sum proto/
COPY pkg/go.mod pkg/go.sum pkg/
COPY services/go.mod services/go.sum services/
COPY tools/go.mod tools/go.sum tools/
RUN --mount=type=cache,target=/go/pkg/mod go mod download
COPY proto proto
COPY pkg pkg
COPY services services
ARG SERVICE
ARG TARGETOS
ARG TARGETARCH
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    test -n "$SERVICE" || { echo "SERVICE is required, for example --build-arg SERVICE=gateway" >&2; exit 1; }; \
    CGO_ENABLED=0 GOOS=$TARGETOS GOARCH=$TARGETARCH \
    go build -trimpath -buildvcs=false -ldflags '-s -w' -o /out/service ./services/$SERVICE/cmd/$SERVICE
RUN mkdir /out/data

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /usr/share/zoneinfo /usr/share/zoneinfo
COPY --from=build /out/service /service
# A named volume inherits the owner of its mount point.
COPY --from=build --chown=65532:65532 /out/data /data
# A numeric ID lets Kubernetes verify runAsNonRoot.
USER 65532:65532
ENTRYPOINT ["/service"]
