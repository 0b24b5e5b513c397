# Builds the release archives. .github/workflows/release.yaml also publishes the images and the chart.
version: 2
project_name: apiary

before:
  hooks: [make web]

builds:
  - &build
    id: apiary
    binary: apiary
    main: ./services/apiary/cmd/apiary
    env: [CGO_ENABLED=0]
    goos: [linux, darwin]
    goarch: [amd64, arm64]
    flags: [-trimpath]
    ldflags: ["-s -w -X github.com/apiary-relay/apiary/pkg/platform/buildinfo.version={{ .Version }}"]
    mod_timestamp: "{{ .CommitTimestamp }}"
  - {<<: *build, goos: [linux], id: gateway, binary: gateway, main: ./services/gateway/cmd/gateway}
  - {<<: *build, goos: [linux], id: ingest, binary: ingest, main: ./services/ingest/cmd/ingest}
  - {<<: *build, goos: [linux], id: fanout, binary: fanout, main: ./services/fanout/cmd/fanout}
  - {<<: *build, goos: [linux], id: search, binary: search, main: ./services/search/cmd/search}
  - {<<: *build, goos: [linux], id: audit, binary: audit, main: ./services/audit/cmd/audit}
  - {<<: *build, goos: [linux], id: workflow, binary: workflow, main: ./services/workflow/cmd/workflow}
  - {<<: *build, goos: [linux], id: media, binary: media, main: ./services/media/cmd/media}

archives:
  - id: apiary
    ids: [apiary]
    files: [README.md, deploy/systemd/*]
  - id: services
    ids: [gateway, ingest, fanout, search, audit, workflow, media]
    name_template: "apiary-services_{{ .Version }}_{{ .Os }}_{{ .Arch }}"

checksum:
  name_template: checksums.txt

changelog:
  disable: true

release:
  github: {owner: apiary-relay, name: apiary}
  draft: true
  prerelease: auto
  header: >-
    Read the [changelog](https://github.com/apiary-relay/apiary/blob/{{ .Tag }}/services/docs/CHANGELOG.md) and the
    [upgrade guide](https://github.com/apiary-relay/apiary/blob/{{ .Tag }}/services/docs/how-to/upgrade.md).
