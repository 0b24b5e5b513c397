# Builds the image for SERVICE: gateway, ingest, fanout, search, audit, workflow, media or apiary.
# "make images ONLY=loadgen" also uses this file.
#
#   docker build -f deploy/docker/Dockerfile --build-arg SERVICE=gateway -t apiary/gateway:dev .
ARG GO=1.27
ARG SERVICE=apiary

FROM --platform=$BUILDPLATFORM docker.io/library/node:26-bookworm-slim AS web
WORKDIR /src/services/web
COPY services/web/package.json services/web/package-lock.json services/web/.npmrc ./
RUN --mount=type=cache,target=/root/.npm npm ci
COPY services/web ./
RUN npm run build

FROM --platform=$BUILDPLATFORM docker.io/library/golang:${GO}-bookworm AS sources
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
# Skaffold narrows this to the service's directory, so that an edit elsewhere does not rebuild its image.
ARG SOURCES=.
COPY $SOURCES $SOURCES

FROM sources AS with-web
COPY --from=web /src/services/gateway/internal/webapp/dist services/gateway/internal/webapp/dist

FROM with-web AS sources-gateway
FROM sources AS sources-ingest
FROM sources AS sources-fanout
FROM sources AS sources-search
FROM sources AS sources-audit
FROM sources AS sources-workflow
FROM sources AS sources-loadgen
FROM sources AS sources-media
FROM with-web AS sources-apiary

FROM sources-${SERVICE} AS build
# Skaffold does not carry the default over from the top of the file.
ARG SERVICE=apiary
ARG PACKAGE=./services/$SERVICE/cmd/$SERVICE
ARG VERSION=dev
ARG TARGETOS
ARG TARGETARCH
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    CGO_ENABLED=0 GOOS=$TARGETOS GOARCH=$TARGETARCH \
    go build -trimpath -buildvcs=false -gcflags=all=-dwarf=false \
    -ldflags "-s -w -X github.com/apiary-relay/apiary/pkg/platform/buildinfo.version=$VERSION" \
    -o /out/service $PACKAGE
RUN mkdir /out/data

FROM scratch AS static
ENTRYPOINT ["/service"]

# Git hosting runs git as a child process, and tini reaps the processes that git leaves behind.
FROM docker.io/library/debian:bookworm-slim AS with-git
RUN apt-get update && apt-get install -y --no-install-recommends git tini && rm -rf /var/lib/apt/lists/*
ENTRYPOINT ["/usr/bin/tini", "--", "/service"]

FROM static AS base-gateway
FROM static AS base-ingest
FROM static AS base-fanout
FROM static AS base-search
FROM static AS base-audit
FROM static AS base-workflow
FROM static AS base-loadgen
FROM with-git AS base-media
FROM with-git AS base-apiary

FROM base-${SERVICE}
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /usr/share/zoneinfo /usr/share/zoneinfo
COPY --from=build /out/service /service
# A named volume inherits the owner of its mount point.
COPY --from=build --chown=65532:65532 /out/data /data
# A numeric ID lets Kubernetes verify runAsNonRoot.
USER 65532:65532
