version: "2"

run:
  timeout: 15m
  build-tags: []

linters:
  default: none
  enable:
    - bodyclose
    - contextcheck
    - depguard
    - errcheck
    - errname
    - errorlint
    - exhaustive
    - fatcontext
    - forbidigo
    - gochecknoinits
    - gocritic
    - gosec
    - govet
    - importas
    - ineffassign
    - misspell
    - nilerr
    - noctx
    - nolintlint
    - perfsprint
    - revive
    - rowserrcheck
    - sloglint
    - spancheck
    - sqlclosecheck
    - staticcheck
    - testifylint
    - thelper
    - unconvert
    - unparam
    - unused
    - usetesting
    - wastedassign
  settings:
    staticcheck:
      checks: ["all", "-ST1000"]
    exhaustive:
      default-signifies-exhaustive: true
    nolintlint:
      require-explanation: true
      require-specific: true
    sloglint:
      attr-only: true
      context: scope
      no-global: all
      static-msg: true
    errcheck:
      exclude-functions:
        - (net.Conn).Close
        - (io.Closer).Close
        - (net.Listener).Close
        - (*os.File).Close
        - (io.ReadCloser).Close
        - os.RemoveAll
        - (*github.com/coder/websocket.Conn).CloseNow
        - (*github.com/coder/websocket.Conn).Close
        - (*google.golang.org/grpc.ClientConn).Close
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    gosec:
      excludes:
        - G104 # errcheck does this with an exclusion list
        - G115 # conversions are bounded where they matter; the rule cannot see the bounds
    revive:
      rules:
        - name: exported
        - name: package-comments
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: error-return
        - name: error-strings
        - name: error-naming
        - name: increment-decrement
        - name: indent-error-flow
        - name: range
        - name: receiver-naming
        - name: superfluous-else
        - name: unexported-return
        - name: unreachable-code
        - name: redefines-builtin-id
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^time\.Sleep$
          msg: "wait for what you need (channel, synctest, readiness); in production code use a timer with ctx"
        - pattern: ^fmt\.Print(f|ln)?$
          msg: "write to the io.Writer you were given"
        - pattern: ^context\.(Background|TODO)$
          msg: "take ctx from the caller; tests use t.Context()"
        - pattern: ^os\.(Exit|Getenv|LookupEnv)$
          msg: "exit codes and environment belong to pkg/boot and pkg/config"
        - pattern: ^log\.(Fatal|Panic|Print).*$
          msg: "return the error; log with the injected slog.Logger"
        - pattern: ^slog\.(Default|SetDefault)$
          msg: "use the injected *slog.Logger"
        - pattern: ^http\.(DefaultClient|DefaultServeMux|Get|Post|Handle|HandleFunc)$
          msg: "make a client or mux with timeouts"
        - pattern: ^prometheus\.(MustRegister|DefaultRegisterer)$
          msg: "metrics go through the otel Meter that was injected"
        - pattern: ^assert\.
          msg: "use require"
    depguard:
      rules:
        services-stay-apart:
          files: ["**/services/**", "!**/services/apiary/**", "!**/services/internal/**", "!**/services/*/cmd/**", "!**/tools/conformance/**"]
          deny:
            - {pkg: github.com/apiary-relay/apiary/services/apiary, desc: "only cmd and tests assemble services"}
        gateway:
          files: ["**/services/gateway/**"]
          deny:
            - {pkg: github.com/jackc/pgx, desc: "the gateway has no database: ask search or ingest"}
            - {pkg: github.com/nats-io, desc: "use pkg/bus, for revocations alone: fan-out delivers"}
            - {pkg: github.com/apiary-relay/apiary/services/ingest, desc: "services never import each other"}
            - {pkg: github.com/apiary-relay/apiary/services/fanout, desc: "services never import each other"}
            - {pkg: github.com/apiary-relay/apiary/services/search, desc: "services never import each other"}
        ingest:
          files: ["**/services/ingest/**"]
          deny:
            - {pkg: github.com/apiary-relay/apiary/services/gateway, desc: "services never import each other"}
            - {pkg: github.com/apiary-relay/apiary/services/fanout, desc: "services never import each other"}
            - {pkg: github.com/apiary-relay/apiary/services/search, desc: "services never import each other"}
        fanout:
          files: ["**/services/fanout/**"]
          deny:
            - {pkg: github.com/jackc/pgx, desc: "fan-out has no database: ask search"}
            - {pkg: github.com/apiary-relay/apiary/services/gateway, desc: "services never import each other"}
            - {pkg: github.com/apiary-relay/apiary/services/ingest, desc: "services never import each other"}
            - {pkg: github.com/apiary-relay/apiary/services/search, desc: "services never import each other"}
        search:
          files: ["**/services/search/**"]
          deny:
            - {pkg: github.com/apiary-relay/apiary/services/gateway, desc: "services never import each other"}
            - {pkg: github.com/apiary-relay/apiary/services/ingest, desc: "services never import each other"}
            - {pkg: github.com/apiary-relay/apiary/services/fanout, desc: "services never import each other"}
        nats-server:
          files: ["**", "!**/pkg/bus/embedded/**"]
          deny:
            - {pkg: github.com/nats-io/nats-server, desc: "use pkg/bus/embedded"}
        hot-path-json:
          files: ["**/services/gateway/internal/conn/**", "**/services/gateway/internal/session/**", "**/services/gateway/internal/hub/**", "!**/*_test.go"]
          deny:
            - {pkg: encoding/json, desc: "frames are made and read by pkg/nostr/wire"}
    importas:
      alias:
        - {pkg: github.com/apiary-relay/apiary/proto/gen/apiary/common/v1, alias: commonv1}
        - {pkg: github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1, alias: ingestv1}
        - {pkg: github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1, alias: fanoutv1}
        - {pkg: github.com/apiary-relay/apiary/proto/gen/apiary/search/v1, alias: searchv1}
        - {pkg: github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1, alias: busv1}
  exclusions:
    generated: strict
    rules:
      - path: (cmd/[a-z]+/main\.go|pkg/boot/|pkg/config/|tools/)
        linters: [forbidigo]
        text: (os\.|context\.)
      - path: tools/
        linters: [forbidigo]
        text: fmt\.Print
      - path: _test\.go
        linters: [gosec, unparam, errcheck, contextcheck]

formatters:
  enable:
    - gofumpt
    - gci
  settings:
    gci:
      sections: [standard, default, "prefix(github.com/apiary-relay/apiary)"]
  exclusions:
    generated: strict
