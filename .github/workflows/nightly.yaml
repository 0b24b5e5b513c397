name: Nightly
on:
  schedule: [{cron: "41 0 * * *"}]
  workflow_dispatch:
  workflow_call:
permissions: {contents: read}

jobs:
  # The suites of "make test-all", except static and conformance, which ci.yaml runs.
  suite:
    name: ${{ matrix.suite }}
    strategy:
      fail-fast: false
      matrix:
        suite: [go, race, modules, new-user, interop, web, browsers, walkthrough, bench, chaos]
    uses: ./.github/workflows/suite.yaml
    with:
      suite: test-all ONLY=${{ matrix.suite }}

  # Debian 12 has Postgres 15, which is the oldest supported version.
  oldest-postgres:
    runs-on: ubuntu-24.04
    container: {image: "golang:1.27-bookworm", options: --init}
    timeout-minutes: 60
    env: {GOFLAGS: -buildvcs=false, DEBIAN_FRONTEND: noninteractive}
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: apt-get update -qq && apt-get install -y -qq postgresql-15
      - run: make test
