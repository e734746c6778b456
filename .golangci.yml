# Linters that find defects, with few false positives, and those that keep the structure. The rules
# that no linter can check are a test, internal/testing/tidy. A nolint comment needs the name
# of the linter and a reason.
version: "2"

run:
  timeout: 30m # CI runs it at a low priority
  modules-download-mode: readonly
  build-tags:
    - hashicorpmetrics
    - e2e
    - esbuild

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
    # Structure.
    - depguard         # imports that the picture of the packages would allow
    - funlen
    - gochecknoglobals # all nodes of a test process would share a package variable
    - gochecknoinits
    - interfacebloat
    - revive           # long files, exported names without a comment, names of packages
    # Tests.
    - usetesting    # t.Context, t.TempDir
  settings:
    depguard:
      rules:
        bottom:
          files:
            - "${config-path}/placement/**"
            - "${config-path}/transport/**"
            - "!$test"
          list-mode: strict
          allow:
            - $gostd
            - github.com/holdfast-cluster/holdfast/internal/feature$
            - github.com/holdfast-cluster/holdfast/internal/text/ident$
            - github.com/holdfast-cluster/holdfast/internal/text/units
        core:
          files:
            - "${config-path}/fsm/**"
            - "${config-path}/scheduler/**"
            - "!${config-path}/scheduler/internal/scene/**"
            - "!$test"
          list-mode: strict
          allow:
            - $gostd
            - github.com/holdfast-cluster/holdfast/internal/chainset$
            - github.com/holdfast-cluster/holdfast/internal/erasure$
            - github.com/holdfast-cluster/holdfast/internal/feature$
            - github.com/holdfast-cluster/holdfast/internal/limits$
            - github.com/holdfast-cluster/holdfast/internal/pulls$
            - github.com/holdfast-cluster/holdfast/internal/relief$
            - github.com/holdfast-cluster/holdfast/internal/scoretable$
            - github.com/holdfast-cluster/holdfast/internal/scoring$
            - github.com/holdfast-cluster/holdfast/internal/text/units
            - github.com/holdfast-cluster/holdfast/placement
            - github.com/holdfast-cluster/holdfast/scheduler
            - github.com/fxamacker/cbor/v2
            - github.com/tidwall/btree
            - golang.org/x/text/unicode/rangetable
        clients: # programs that only talk to a cluster link no other module
          files:
            - "${config-path}/api/*.go"
            - "${config-path}/api/client/**"
            - "${config-path}/route/**"
            - "!$test"
          list-mode: strict
          allow:
            - $gostd
            - github.com/holdfast-cluster/holdfast/api$
            - github.com/holdfast-cluster/holdfast/api/client
            - github.com/holdfast-cluster/holdfast/internal/limits
            - github.com/holdfast-cluster/holdfast/internal/sys/chans
            - github.com/holdfast-cluster/holdfast/internal/sys/resolve
            - github.com/holdfast-cluster/holdfast/internal/sys/sendonce
            - github.com/holdfast-cluster/holdfast/internal/sys/sleep
            - github.com/holdfast-cluster/holdfast/internal/sys/trust
            - github.com/holdfast-cluster/holdfast/internal/text/textfile
            - github.com/holdfast-cluster/holdfast/internal/text/units
            - github.com/holdfast-cluster/holdfast/placement
        workers: # the keeper sees its cluster only through a session
          files:
            - "${config-path}/worker/**"
            - "${config-path}/internal/keeper/**"
            - "!$test"
          list-mode: strict
          allow:
            - $gostd
            - github.com/holdfast-cluster/holdfast/api$
            - github.com/holdfast-cluster/holdfast/holder$
            - github.com/holdfast-cluster/holdfast/internal/sys/awake
            - github.com/holdfast-cluster/holdfast/internal/sys/chans
            - github.com/holdfast-cluster/holdfast/internal/keeper
            - github.com/holdfast-cluster/holdfast/internal/leasectx
            - github.com/holdfast-cluster/holdfast/internal/sys/resolve
            - github.com/holdfast-cluster/holdfast/internal/sys/trust
            - github.com/holdfast-cluster/holdfast/internal/text/textfile
            - github.com/holdfast-cluster/holdfast/placement
        api: # it sees the node through interfaces
          files:
            - "${config-path}/api/**"
            - "${config-path}/content/**"
            - "!$test"
          list-mode: lax
          deny:
            - pkg: github.com/holdfast-cluster/holdfast/cluster
            - pkg: github.com/hashicorp/memberlist
            - pkg: github.com/hashicorp/raft
        drivers: # packages that users import link no driver of a database
          files:
            - "!${config-path}/cmd/holdfast/internal/adapter/**"
            - "!${config-path}/e2e/**"
            - "$all"
          list-mode: lax
          deny:
            - pkg: github.com/jackc
            - pkg: github.com/gomodule/redigo
        commands: # the groups share code only through the kit
          files:
            - "${config-path}/cmd/holdfast/internal/cli/*/*.go"
          list-mode: lax
          allow:
            - github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest
            - github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit
          deny:
            - pkg: github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli
        supervisors: # they serve agents and workers alike
          files:
            - "${config-path}/agent/supervise/**"
            - "${config-path}/cmd/holdfast/internal/runner/**"
            - "!$test"
          list-mode: lax
          deny:
            - pkg: github.com/holdfast-cluster/holdfast/cluster$
            - pkg: github.com/holdfast-cluster/holdfast/fsm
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
    funlen:
      lines: 100 # of the body
      statements: -1
      ignore-comments: false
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
    interfacebloat:
      max: 5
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
    revive:
      rules:
        - name: exported
          arguments: [disable-stuttering-check]
        - name: file-length-limit
          arguments: [{max: 800}]
        - name: package-comments
        - name: package-naming
          arguments: [{skip-collision-with-common-std: true}]
    staticcheck:
      checks:
        - all
        - -ST1000 # package documentation: revive
        - -ST1020 # form of doc comments: they only have to exist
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
          - funlen
          - gochecknoglobals
          - gochecknoinits
          - interfacebloat
          - noctx
          - revive
          - unparam
      # A comment may name several things, or begin with an article.
      - linters:
          - revive
        text: should be of the form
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
