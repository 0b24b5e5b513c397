name: Weekly
on:
  schedule: [{cron: "23 2 * * 0"}]
  workflow_dispatch:
permissions: {contents: read}

jobs:
  # The suites that take too long for every change. Each has its own machine, because they measure pauses.
  suite:
    name: ${{ matrix.suite }}
    strategy:
      fail-fast: false
      matrix:
        suite:
          - chaos NAME=delivery
          - chaos NAME=ha
          - chaos NAME=stalls
          - chaos NAME=move
          - chaos NAME=tenants
          - chaos NAME=hostile
          - chaos NAME=import
          - chaos NAME=agents
          - chaos NAME=workflow
          - chaos NAME=notify
          - chaos NAME=huddle
          - chaos NAME=audit
          - chaos NAME=alerts
          - bench NAME=company
          - bench NAME=history
          - bench NAME=cost
          - bench NAME=scaleout
          - bench NAME=overload
          - bench NAME=bottlenecks
          - fuzz
          - test-all ONLY=race PACKAGES=work
    uses: ./.github/workflows/suite.yaml
    with:
      suite: ${{ matrix.suite }}

  advisories:
    runs-on: ubuntu-24.04
    container: {image: "golang:1.27-trixie"}
    timeout-minutes: 30
    env: {GOFLAGS: -buildvcs=false}
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v5
        with: {node-version: 26}
      - run: make advisories
