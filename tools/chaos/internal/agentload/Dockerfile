# Extends the agents' image as a team would. "make chaos NAME=agents" builds it, with bin/ as the context.
FROM localhost/apiary/agent:dev
RUN apt-get update && apt-get install -y --no-install-recommends \
    chromium default-jdk-headless gcc libc6-dev maven postgresql python3-venv && rm -rf /var/lib/apt/lists/*
COPY --from=docker.io/library/golang:1.27-bookworm /usr/local/go /usr/local/go
COPY --from=docker.io/library/rust:1-slim-bookworm /usr/local/rustup /usr/local/rustup
COPY --from=docker.io/library/rust:1-slim-bookworm /usr/local/cargo/bin /usr/local/bin
ENV RUSTUP_HOME=/usr/local/rustup PATH=$PATH:/usr/local/go/bin:/usr/lib/postgresql/15/bin
COPY shellagent /usr/local/bin/
