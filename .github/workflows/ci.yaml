name: CI
on:
  push: {branches: [main]}
  pull_request:
  workflow_call:
permissions: {contents: read}

jobs:
  test:
    runs-on: ubuntu-24.04
    # .ci/run installs its dependencies, which requires root on Debian. Debian 13 has the chart's Postgres.
    # The tests run Podman inside this container.
    container:
      image: golang:1.27-trixie
      options: --init --privileged --cgroupns=host --shm-size=1g
      volumes: [/var/lib/containers]
    timeout-minutes: 90 # with empty caches
    steps:
      - uses: actions/checkout@v5
        # The protobuf check compares against the latest tag.
        with: {fetch-depth: 0, persist-credentials: false}
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v5
        with: {node-version: 26}
      - uses: actions/cache@v4
        with:
          path: |
            /go/pkg/mod
            ~/.cache/go-build
            ~/.cache/apiary
          key: go-${{ hashFiles('**/go.sum') }}
          restore-keys: go-
      - run: .ci/run

  lint-release:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: actions/setup-go@v6
        with: {go-version-file: go.work, cache: false}
      - uses: goreleaser/goreleaser-action@v6
        with: {version: v2.11.2, install-only: true}
      - run: go install github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
      - run: make lint-release
