# Builds the image in which agents' turns run: Git, the four programs and the helper. "make agent-image" is like:
#
#   docker build -f deploy/agent/Dockerfile -t apiary/agent:dev -t localhost/apiary/agent:dev .
#
# To add your toolchains, start another Dockerfile with "FROM localhost/apiary/agent:dev".
ARG GO=1.27

FROM --platform=$BUILDPLATFORM docker.io/library/golang:${GO}-bookworm AS helper
COPY proto /src/proto
COPY pkg /src/pkg
COPY services /src/services
WORKDIR /src/services
ARG TARGETARCH
RUN CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -ldflags '-s -w' -o /out/ ./agent/cmd/apiary-turn

FROM docker.io/library/node:26-bookworm-slim
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates curl git procps ripgrep \
    && rm -rf /var/lib/apt/lists/*
# The lock file lacks the programs' builds for other systems, which npm install accepts and npm ci does not.
COPY deploy/agent/package.json deploy/agent/package-lock.json /opt/programs/
RUN cd /opt/programs && npm install --no-audit --no-fund --loglevel=error --cache /tmp/npm && rm -rf /tmp/npm
ENV PATH=/opt/programs/node_modules/.bin:$PATH LANG=C.UTF-8 SHELL=/bin/bash
# Postgres needs the user to have a name, and Java takes the home directory from here.
RUN useradd --uid 10001 --user-group --no-create-home --home-dir /agent/home --shell /bin/bash agent
COPY deploy/agent/resolv.conf /etc/resolv.conf
# Only this file overrides a repository's settings, and Gemini CLI reads it only if nobody but root can write it.
COPY deploy/agent/gemini.json /etc/gemini-cli/settings.json
RUN chmod 644 /etc/gemini-cli/settings.json
COPY --from=helper /out/apiary-turn /usr/local/bin/apiary-turn
# There is no USER, so that a derived image can install packages. The harness sets user 10001,
# unless the platform assigns one.
