# Evaluation setup with one replica per service and an open community on localhost.
# NOT FOR PRODUCTION.
#
#   docker compose -f deploy/compose/compose.yaml up --build
#   apiary client ping
x-service: &service
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  environment: &environment
    APIARY_POSTGRES_URL: postgres://apiary:trial@postgres:5432/apiary?sslmode=disable
    APIARY_NATS_URL: nats://nats:4222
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
    command: [--jetstream, --store_dir, /data]
    volumes: ["nats:/data"]

  migrate:
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile, args: {SERVICE: apiary}}
    image: apiary/apiary:dev
    command: [migrate, up]
    environment: {DATABASE_URL: "postgres://apiary:trial@postgres:5432/apiary?sslmode=disable"}
    depends_on: {postgres: {condition: service_healthy}}

  ingest:
    <<: *service
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile, args: {SERVICE: ingest}}
    image: apiary/ingest:dev
    command: ["--grpc.listen", "0.0.0.0:7401"]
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
    command: ["--grpc.listen", "0.0.0.0:7402", "--search.targets", "dns:///search:7403"]
    environment: {APIARY_NATS_URL: "nats://nats:4222"}

  audit:
    <<: *service
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile, args: {SERVICE: audit}}
    image: apiary/audit:dev
    command: ["--grpc.listen", "0.0.0.0:7404", "--search.targets", "dns:///search:7403"]
    depends_on: {migrate: {condition: service_completed_successfully}}

  media:
    <<: *service
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile, args: {SERVICE: media}}
    image: apiary/media:dev
    command: ["--grpc.listen", "0.0.0.0:7406", "--ingest.targets", "dns:///ingest:7401", "--data", "/data"]
    volumes: ["media:/data"]
    depends_on: {migrate: {condition: service_completed_successfully}}

  gateway:
    <<: *service
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile, args: {SERVICE: gateway}}
    image: apiary/gateway:dev
    command: ["--gateway.listen", "0.0.0.0:3000", "--ingest.targets", "dns:///ingest:7401", "--fanout.targets", "dns:///fanout:7402", "--search.targets", "dns:///search:7403", "--audit.targets", "dns:///audit:7404", "--media.targets", "dns:///media:7406"]
    environment: {APIARY_NATS_URL: "nats://nats:4222"}
    ports: ["127.0.0.1:3000:3000"]

  community:
    image: apiary/apiary:dev
    command: [community, create, --if-missing, --access, open, --ingest, "ingest:7401", localhost]
    depends_on: {ingest: {condition: service_healthy}}

volumes: {postgres: {}, nats: {}, media: {}}
