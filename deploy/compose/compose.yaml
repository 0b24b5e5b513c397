# Evaluation setup with one replica per service and the communities in communities.yaml.
# NOT FOR PRODUCTION.
#
#   docker compose -f deploy/compose/compose.yaml up --build
#
# Then open the link that the owner-link service prints, to become the owner of the community at
# http://localhost:3000. It works once. To print a new one:
#
#   docker compose -f deploy/compose/compose.yaml run --rm --no-deps owner-link
name: apiary

x-common: &common
  APIARY_NATS_URL: nats://nats:4222
  # The keys in this file are public. Create your own with "apiary auth keygen".
  APIARY_AUTH_TRUSTED_KEYS: >-
    audit:cdabaea3ed6a6ad947ca1ce3c4a5685dc29008429b805f059c65ae1faa4548be,
    fanout:1f071218dc7041505f0ac015fd072a3dcb2c0de26d0d0901ed0a069b53828c02,
    gateway:490ccefc882f082f85116dde3c7ac4733d422e29b0b53f3825c2ad5b100d0013,
    ingest:d3eb8191ccb2f7015e61775e0bd9a43580e94a7fbc5dcc2f3d98a766e5498d5c,
    media:0e59f1dc7461cc3c43b162fe7fb2920eb1628662990ed43d1c28f587bcad96f5,
    operator:9782aca9c78047ad649f5c1ceff57bc09b4969a1f3fbb6fb6712c3f57031af2f,
    search:b76239a0b4d4611a43a19594d8354c7841c20265d202e13255fcb477f873ada3,
    workflow:f0921604641efe1092f18df4e91f6785566ac9b55c8319f0c08ae045ea538f44

x-service: &service
  # These images are not published. Do not pull their names from Docker Hub.
  pull_policy: build
  stop_grace_period: 35s
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  environment: &environment
    APIARY_POSTGRES_URL: postgres://apiary:trial@postgres:5432/apiary?sslmode=disable
    <<: *common
  healthcheck: &healthy
    test: [CMD, /service, --healthcheck]
    interval: 5s
    timeout: 3s
    retries: 12

services:
  postgres:
    image: postgres:17-bookworm
    restart: unless-stopped
    environment: {POSTGRES_USER: apiary, POSTGRES_PASSWORD: trial, POSTGRES_DB: apiary}
    volumes: ["postgres:/var/lib/postgresql/data"]
    healthcheck: {test: [CMD, pg_isready, -q, -h, 127.0.0.1, -U, apiary], interval: 2s, timeout: 3s, retries: 30}

  nats:
    image: nats:2.12-alpine
    restart: unless-stopped
    # JetStream holds only presence, in memory.
    command: [--jetstream]

  migrate:
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile, args: {SERVICE: apiary}}
    image: apiary/apiary:dev
    pull_policy: build
    command: [migrate, up]
    environment: {DATABASE_URL: "postgres://apiary:trial@postgres:5432/apiary?sslmode=disable"}
    depends_on: {postgres: {condition: service_healthy}}

  ingest:
    <<: *service
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile, args: {SERVICE: ingest}}
    image: apiary/ingest:dev
    command: ["--grpc.listen", "0.0.0.0:7401"]
    environment:
      <<: *environment
      # Workflows need a relay key. This one is public, so anyone can forge its signatures and
      # decrypt subscription cursors.
      APIARY_INGEST_RELAY_KEY: "0000000000000000000000000000000000000000000000000000000000000001"
      # Company sign-in is off unless you export a secret, such as the output of "openssl rand -hex 32".
      APIARY_INGEST_ESCROW_SECRET: ${APIARY_INGEST_ESCROW_SECRET:-}
    depends_on: {migrate: {condition: service_completed_successfully}}

  search:
    <<: *service
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile, args: {SERVICE: search}}
    image: apiary/search:dev
    command: ["--grpc.listen", "0.0.0.0:7403"]
    depends_on: {migrate: {condition: service_completed_successfully}}

  fanout:
    <<: *service
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile, args: {SERVICE: fanout}}
    image: apiary/fanout:dev
    environment: {<<: *common, APIARY_AUTH_KEY: insecure-evaluation-only-key-fanout}
    command: ["--grpc.listen", "0.0.0.0:7402", "--search.targets", "dns:///search:7403"]

  audit:
    <<: *service
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile, args: {SERVICE: audit}}
    image: apiary/audit:dev
    environment: {<<: *environment, APIARY_AUTH_KEY: insecure-evaluation-only-key-audit}
    command: ["--grpc.listen", "0.0.0.0:7404", "--search.targets", "dns:///search:7403"]
    depends_on: {migrate: {condition: service_completed_successfully}}

  workflow:
    <<: *service
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile, args: {SERVICE: workflow}}
    image: apiary/workflow:dev
    environment: {<<: *environment, APIARY_AUTH_KEY: insecure-evaluation-only-key-workflow}
    command: ["--grpc.listen", "0.0.0.0:7405", "--ingest.targets", "dns:///ingest:7401"]
    depends_on: {migrate: {condition: service_completed_successfully}}

  media:
    <<: *service
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile, args: {SERVICE: media}}
    image: apiary/media:dev
    environment: {<<: *environment, APIARY_AUTH_KEY: insecure-evaluation-only-key-media}
    command: ["--grpc.listen", "0.0.0.0:7406", "--ingest.targets", "dns:///ingest:7401", "--data", "/data"]
    volumes: ["media:/data"]
    depends_on: {migrate: {condition: service_completed_successfully}}

  gateway:
    <<: *service
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile, args: {SERVICE: gateway}}
    image: apiary/gateway:dev
    environment:
      <<: *common
      APIARY_AUTH_KEY: insecure-evaluation-only-key-gateway
      APIARY_GATEWAY_RELAY_PUBKEY: 79be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798
    command: ["--gateway.listen", "0.0.0.0:3000", "--ingest.targets", "dns:///ingest:7401", "--fanout.targets", "dns:///fanout:7402", "--search.targets", "dns:///search:7403", "--audit.targets", "dns:///audit:7404", "--workflow.targets", "dns:///workflow:7405", "--media.targets", "dns:///media:7406"]
    ports: ["127.0.0.1:3000:3000"]

  community:
    image: apiary/apiary:dev
    pull_policy: never
    command: [community, apply, /compose/communities.yaml, --source, deploy/compose/communities.yaml, --ingest, "ingest:7401"]
    volumes: [".:/compose:ro"]
    environment: {APIARY_AUTH_KEY: insecure-evaluation-only-key-operator}
    depends_on: {ingest: {condition: service_healthy}}

  owner-link:
    image: apiary/apiary:dev
    pull_policy: never
    command: [community, invite-owner, --ingest, "ingest:7401", --link, "http://localhost:3000", localhost]
    environment: {APIARY_AUTH_KEY: insecure-evaluation-only-key-operator}
    depends_on:
      community: {condition: service_completed_successfully}
      gateway: {condition: service_healthy}

volumes: {postgres: {}, media: {}}
