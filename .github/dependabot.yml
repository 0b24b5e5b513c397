version: 2
updates:
  # The workspace's modules must agree on their versions, so one pull request updates them all.
  - package-ecosystem: gomod
    directories: [/proto, /pkg, /services, /tools]
    schedule: {interval: weekly}
    groups: {product: {patterns: ["*"]}}
    ignore:
      - dependency-name: github.com/apiary-relay/apiary/*
      - dependency-name: github.com/btcsuite/btcd/btcec/v2 # it signs events, so it is updated by hand
  - package-ecosystem: gomod
    directories: [/tools/dev, /tools/dev/chart, /tools/dev/dex, /tools/interop, /tools/peers, /tools/peers/centrifugo]
    schedule: {interval: monthly}
    groups: {tools: {patterns: ["*"]}}
  # deploy/agent is left out, because its versions must match the harness's.
  - package-ecosystem: npm
    directories: [/services/web, /tools/dev, /tools/dev/docs, /tools/dev/openapi, /tools/interop]
    schedule: {interval: weekly}
    groups: {npm: {update-types: [minor, patch]}}
  - package-ecosystem: docker
    directories: [/deploy/docker, /deploy/agent]
    schedule: {interval: monthly}
  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: monthly}
    groups: {actions: {patterns: ["*"]}}
