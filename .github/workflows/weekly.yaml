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
          - chaos NAME=overload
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
          - bench NAME=cost
          - bench NAME=scaleout
          - test-weekly
    runs-on: ubuntu-24.04
    # The stalls and alerts suites mount a file system in order to fill it. Overload caps CPU time.
    container:
      image: golang:1.26-trixie
      options: --init --privileged --cgroupns=host --shm-size=1g
      volumes: [/var/lib/containers]
    timeout-minutes: 180
    env: {GOFLAGS: -buildvcs=false}
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v5
        with: {node-version: 24}
      - uses: actions/setup-python@v6
        with: {python-version: "3.12"}
      - uses: actions/cache/restore@v4
        with:
          path: |
            /go/pkg/mod
            ~/.cache/go-build
            ~/.cache/apiary
          key: go-${{ hashFiles('**/go.sum') }}
          restore-keys: go-
      - run: apt-get update -qq && apt-get install -y -qq chromium haproxy nginx python3-aiosmtpd pgbouncer prometheus prometheus-alertmanager
        env: {DEBIAN_FRONTEND: noninteractive}
      - name: Install Podman and Gitea
        if: matrix.suite == 'chaos NAME=agents'
        run: |
          apt-get install -y -qq podman runc
          echo "CONTAINERS_CONF=$PWD/tools/setup/containers.conf" >>"$GITHUB_ENV"
          curl -fsSL -o /usr/local/bin/gitea "https://dl.gitea.com/gitea/$GITEA/gitea-$GITEA-linux-amd64"
          chmod +x /usr/local/bin/gitea
        env: {DEBIAN_FRONTEND: noninteractive, GITEA: 1.25.5}
      - run: tools/setup/postgres.sh --chart >>"$GITHUB_PATH"
      - name: Run the suite
        shell: bash # for pipefail
        run: make ${{ matrix.suite }} 2>&1 | tee /tmp/suite.log
      - name: Summarize
        if: ${{ !cancelled() }}
        run: tail -n 100 /tmp/suite.log | sed 's/^/    /' >>"$GITHUB_STEP_SUMMARY"

  advisories:
    runs-on: ubuntu-24.04
    container: {image: "golang:1.26-trixie"}
    timeout-minutes: 30
    env: {GOFLAGS: -buildvcs=false}
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v5
        with: {node-version: 24}
      - run: make advisories
