name: Suite
# Runs one make target on its own machine, for the nightly and weekly workflows.
on:
  workflow_call:
    inputs:
      suite: {description: The arguments of make, type: string, required: true}
permissions: {contents: read}

jobs:
  run:
    runs-on: ubuntu-24.04
    # The stalls and alerts suites mount a file system in order to fill it. Overload caps CPU time.
    container:
      image: golang:1.27-trixie
      options: --init --privileged --cgroupns=host --shm-size=1g
      volumes: [/var/lib/containers]
    timeout-minutes: 180
    env: {GOFLAGS: -buildvcs=false}
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false, fetch-depth: 0} # the agents suite pushes this history to Gitea
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v5
        with: {node-version: 26}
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
      - run: tools/setup/packages.sh && echo "CONTAINERS_CONF=$PWD/tools/setup/containers.conf" >>"$GITHUB_ENV"
      - name: Install Gitea
        if: inputs.suite == 'chaos NAME=agents'
        run: |
          curl -fsSL -o /usr/local/bin/gitea "https://dl.gitea.com/gitea/$GITEA/gitea-$GITEA-linux-amd64"
          chmod +x /usr/local/bin/gitea
        env: {GITEA: 1.25.5}
      - run: tools/setup/postgres.sh --chart >>"$GITHUB_PATH"
      - name: Run the suite
        shell: bash # for pipefail
        run: make ${{ inputs.suite }} 2>&1 | tee /tmp/suite.log
      - name: Summarize
        if: ${{ !cancelled() }}
        run: tail -n 100 /tmp/suite.log | sed 's/^/    /' >>"$GITHUB_STEP_SUMMARY"
