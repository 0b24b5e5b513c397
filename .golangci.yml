version: "2"

run:
  build-tags: [integration]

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
    - lll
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
    lll:
      line-length: 120
    misspell:
      locale: US
    exhaustive:
      default-signifies-exhaustive: true
      ignore-types: ^time\.Duration$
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
        - G104 # covered by errcheck
        - G115 # reports integer conversions that are bounds-checked elsewhere
        - G602 # reports slice indexes that an earlier case has checked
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
          msg: "in tests, wait on a condition or use synctest; elsewhere, use lifecycle.Sleep"
        - pattern: ^fmt\.Print(f|ln)?$
          msg: "write to an injected io.Writer"
        - pattern: ^context\.(Background|TODO)$
          msg: "take ctx from the caller; tests use t.Context()"
        - pattern: ^os\.(Exit|Getenv|LookupEnv)$
          msg: "exit codes and environment belong to pkg/platform/boot and pkg/platform/config"
        - pattern: ^log\.(Fatal|Panic|Print).*$
          msg: "return the error; log with the injected slog.Logger"
        - pattern: ^slog\.(Default|SetDefault)$
          msg: "use the injected *slog.Logger"
        - pattern: ^http\.(DefaultClient|DefaultServeMux|Get|Post|Handle|HandleFunc)$
          msg: "create a dedicated mux, or a client with timeouts"
        - pattern: ^prometheus\.(MustRegister|DefaultRegisterer)$
          msg: "use the injected OpenTelemetry Meter"
        - pattern: ^(pgx\.(Conn|Tx|Batch)|pgxpool\.(Pool|Conn)|stmt\.DB|postgres\.Querier)\.(Exec|Query|QueryRow|Queue)$
          msg: "declare the statement with pkg/platform/postgres/stmt"
        - pattern: ^assert\.
          msg: "use require"
    depguard:
      rules:
        services-stay-apart:
          files: ["**/services/**", "!**/services/apiary/**", "!**/services/*/cmd/**"]
          deny:
            - {pkg: github.com/apiary-relay/apiary/services/apiary, desc: "only cmd and tests assemble services"}
        gateway:
          files: ["**/services/gateway/**"]
          deny:
            - {pkg: github.com/jackc/pgx, desc: "the gateway has no database access; call search or ingest"}
            - {pkg: github.com/nats-io, desc: "use pkg/platform/bus, and only for revocations; events arrive through fanout"}
        fanout:
          files: ["**/services/fanout/**"]
          deny:
            - {pkg: github.com/jackc/pgx, desc: "fanout has no database access; call search"}
        # The layers of pkg/README.md.
        pkg-public:
          files: ["**/pkg/nostr/**", "**/pkg/api/**", "**/pkg/sdk/**", "**/pkg/text/**", "!$test"]
          deny:
            - {pkg: github.com/apiary-relay/apiary/pkg/model, desc: "outsiders import this package; see pkg/README.md"}
            - {pkg: github.com/apiary-relay/apiary/pkg/platform, desc: "outsiders import this package; see pkg/README.md"}
        pkg-model:
          files: ["**/pkg/model/**", "!$test"]
          deny:
            - {pkg: github.com/apiary-relay/apiary/pkg/platform, desc: "the model does no I/O; see pkg/README.md"}
        # The layers of services/ingest/doc.go.
        ingest-write:
          files: ["**/services/ingest/internal/write/**", "!$test"]
          deny:
            - {pkg: github.com/apiary-relay/apiary/services/ingest/internal/chat, desc: "import only lower layers"}
            - {pkg: github.com/apiary-relay/apiary/services/ingest/internal/identity, desc: "import only lower layers"}
            - {pkg: github.com/apiary-relay/apiary/services/ingest/internal/automation, desc: "import only lower layers"}
            - {pkg: github.com/apiary-relay/apiary/services/ingest/internal/admin, desc: "import only lower layers"}
        ingest-chat:
          files: ["**/services/ingest/internal/chat/**", "!$test"]
          deny:
            - {pkg: github.com/apiary-relay/apiary/services/ingest/internal/identity, desc: "import only lower layers"}
            - {pkg: github.com/apiary-relay/apiary/services/ingest/internal/automation, desc: "import only lower layers"}
            - {pkg: github.com/apiary-relay/apiary/services/ingest/internal/admin, desc: "import only lower layers"}
        ingest-identity:
          files: ["**/services/ingest/internal/identity/**", "!$test"]
          deny:
            - {pkg: github.com/apiary-relay/apiary/services/ingest/internal/automation, desc: "import only lower layers"}
            - {pkg: github.com/apiary-relay/apiary/services/ingest/internal/admin, desc: "import only lower layers"}
        ingest-automation:
          files: ["**/services/ingest/internal/automation/**", "!$test"]
          deny:
            - {pkg: github.com/apiary-relay/apiary/services/ingest/internal/admin, desc: "import only lower layers"}
        harness-proxy:
          files: ["**/agent/proxy/**", "**/agent/internal/modelapi/**", "**/agent/internal/githost/**"]
          deny:
            - {pkg: github.com/apiary-relay/apiary/pkg/sdk, desc: "the runner credential stays in package agent; add a callback to proxy.Turn"}
        nats-server:
          files: ["**", "!**/pkg/platform/bus/embedded/**", "!**/pkg/platform/bus/*_test.go"]
          deny:
            - {pkg: github.com/nats-io/nats-server, desc: "use pkg/platform/bus/embedded"}
        hot-path-json:
          files: ["**/services/gateway/internal/conn/**", "**/services/gateway/internal/protocol/**", "**/services/gateway/internal/hub/**", "!**/*_test.go"]
          deny:
            - {pkg: encoding/json, desc: "encode and decode frames with pkg/nostr/wire"}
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
      - path: (cmd/[a-z-]+/main\.go|pkg/platform/boot/|pkg/platform/config/|tools/)
        linters: [forbidigo]
        text: (os\.|context\.)
      - path: tools/
        linters: [forbidigo]
        text: fmt\.Print
      # Tests, tools, commands and connection setup do not run under the services' planner settings.
      - path: (_test\.go|tools/|testkit/|test/|fixture/|pkg/platform/postgres/|pkg/platform/boot/|services/apiary/)
        linters: [forbidigo]
        text: declare the statement
      # Examples are complete programs for users to copy.
      - path: (example_test\.go|tools/examples/echobot/)
        linters: [forbidigo]
        text: log\.
      # SQL statements that mention tokens or secrets are not credentials.
      - source: '\bsql[A-Z]'
        text: G101
      # require.EventuallyWithT needs this type.
      - text: assert\.CollectT
        linters: [forbidigo]
      # contextcheck does not always report findings that span packages.
      - text: is unused for linter "contextcheck"
        linters: [nolintlint]
      # Operators already have X25519 keys for their backups. ParseRecipients also accepts post-quantum ones.
      - text: 'SA1019: filippo\.io/age\.(ParseRecipients|GenerateX25519Identity) '
        linters: [staticcheck]
      # Struct tags and linter directives cannot be wrapped.
      - source: 'help:"|//nolint:'
        linters: [lll]
      - path: _test\.go
        linters: [gosec, unparam, errcheck, contextcheck]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

formatters:
  enable:
    - gofumpt
    - gci
  settings:
    gci:
      sections: [standard, default, "prefix(github.com/apiary-relay/apiary)"]
  exclusions:
    generated: strict
