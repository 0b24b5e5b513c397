name: Release
on:
  push: {tags: ["v[0-9]*"]}
permissions: {contents: read}

jobs:
  ci:
    uses: ./.github/workflows/ci.yaml

  nightly:
    uses: ./.github/workflows/nightly.yaml

  publish:
    needs: [ci, nightly]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions: {contents: write, packages: write}
    env:
      REGISTRY: ghcr.io/${{ github.repository_owner }}
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: actions/setup-go@v6
        # go.work has only the minimum version, which lacks later security fixes.
        with: {go-version: "1.27", check-latest: true, cache: false}
      - uses: actions/setup-node@v5
        with: {node-version: 26}
      # GoReleaser's hook would run the npm packages with the token in their environment.
      - run: make web
      - name: Draft the release
        uses: goreleaser/goreleaser-action@v6
        with: {version: v2.11.2, args: release --clean}
        env:
          GITHUB_TOKEN: ${{ github.token }}
      - uses: docker/setup-qemu-action@v3
      - uses: docker/setup-buildx-action@v3
      - uses: docker/login-action@v3
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Publish the images, including the agent's
        run: make images ENGINE='docker buildx' TAG="${GITHUB_REF_NAME#v}" ARGS='--push --platform linux/amd64,linux/arm64'
      - name: Publish the chart
        run: |
          version=${GITHUB_REF_NAME#v}
          sed -i "s|^  registry: .*|  registry: $REGISTRY|" charts/apiary/values.yaml
          helm package charts/apiary --version "$version" --app-version "$version"
          helm push "apiary-$version.tgz" "oci://$REGISTRY/charts"
      - run: tools/setup/release-modules.sh "$GITHUB_REF_NAME" --tag
      - name: Publish the Go modules
        run: gh auth setup-git && git push origin {proto,pkg,services}/"$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
