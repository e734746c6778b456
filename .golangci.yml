# Linters that find defects, with few false positives. The repository's own rules (imports,
# purity, sizes, documentation) are a test, internal/tidy. A nolint comment needs the name of
# the linter and a reason.
version: "2"

run:
  timeout: 30m # CI runs it at a low priority
  modules-download-mode: readonly
  build-tags:
    - hashicorpmetrics
    - e2e

linters:
  default: none
  enable:
    # Correctness.
    - errcheck      # unchecked errors
    - govet
    - staticcheck
    - ineffassign
    - unused
    - errorlint     # == and type assertions instead of errors.Is and errors.As
    - bodyclose     # an open response body keeps its connection, and a synctest bubble never ends
    - noctx         # HTTP requests and dials without a context
    - durationcheck # a duration multiplied by a duration
    - makezero      # append to a slice made with a length
    - copyloopvar
    - asasalint     # []any passed as a single any
    - bidichk
    - gocheckcompilerdirectives
    - exhaustive    # a switch over an enum that misses a value
    # Clarity.
    - gocritic
    - misspell
    - unconvert
    - unparam
    - usestdlibvars
    - intrange
    - perfsprint
    - predeclared
    - reassign      # changes of another package's variables
    - nolintlint
    # Tests.
    - usetesting    # t.Context, t.TempDir
  settings:
    errcheck:
      check-type-assertions: true
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        - os.Remove
        - os.RemoveAll
    exhaustive:
      default-signifies-exhaustive: true
    gocritic:
      enabled-tags:
        - diagnostic
      enabled-checks:
        - nestingReduce
        - unnecessaryBlock
        - yodaStyleExpr
      disabled-checks:
        - commentedOutCode # it mistakes prose with brackets for code
    govet:
      enable-all: true
      disable:
        - fieldalignment # a readable order is worth a few bytes
        - shadow         # err in an inner scope is idiomatic
    predeclared:
      ignore: [min, max] # raft's interfaces use these names
    nolintlint:
      require-explanation: true
      require-specific: true
      allow-unused: false
    perfsprint:
      errorf: false # errors.New for a constant message is a matter of taste
      strconcat: false
      concat-loop: false
    staticcheck:
      checks:
        - all
        - -ST1000 # package documentation: internal/tidy
        - -ST1020 # form of doc comments: internal/tidy only requires that they exist
        - -ST1021
        - -ST1022
        - -QF1001 # applying De Morgan's law is not always clearer
        - -QF1008 # naming the embedded field can be clearer
    unparam:
      check-exported: false
    usestdlibvars:
      http-method: true
      http-status-code: true
  exclusions:
    generated: strict
    warn-unused: false
    rules:
      - path: _test\.go
        linters:
          - noctx
          - unparam
      # Fake servers and helpers in tests: if they fail, the test fails.
      - path: _test\.go
        linters:
          - errcheck
          - exhaustive
      # Errors of Close matter only after writes, where the code checks them.
      - linters:
          - errcheck
        text: Close. is not checked
      # If a deadline cannot be set, the next read or write fails.
      - linters:
          - errcheck
        text: Set(Read|Write)?Deadline. is not checked
      # Binding a port never blocks.
      - linters:
          - noctx
        text: net\.Listen

formatters:
  enable:
    - gofumpt
  settings:
    gofumpt:
      module-path: github.com/holdfast-cluster/holdfast
      extra-rules: false

issues:
  # Report all issues.
  max-issues-per-linter: 0
  max-same-issues: 0
