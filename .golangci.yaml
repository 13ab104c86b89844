# `make lint` runs these linters on the lines that were added after commit 2a1f041, tests included. It runs go vet and
# staticcheck on all code by itself. The rules on imports and file sizes are Go tests in integration/house.
version: "2"
run:
  allow-parallel-runners: true
linters:
  default: none
  enable: [errcheck, errorlint, revive, misspell, forbidigo, funlen, ineffassign, nolintlint]
  settings:
    errcheck:
      exclude-functions: [fmt.Fprint, fmt.Fprintf, fmt.Fprintln]
    misspell:
      ignore-rules: [mosquitto]
    funlen: {lines: 80, statements: 60}
    forbidigo:
      forbid:
        - pattern: ^zap\.L$
          msg: inject the logger
        - pattern: ^time\.Now$
          msg: time enters the state machines inside commands only
        - pattern: ^rand\.
          msg: no random numbers in apply
    revive:
      rules:
        - {name: exported}
        - {name: context-as-argument}
        - {name: error-naming}
        - {name: receiver-naming}
  exclusions:
    rules:
      # The clock and random numbers are forbidden in the deterministic packages only.
      - {path-except: ^raftfsm/(state|command)/, text: "time enters|no random", linters: [forbidigo]}
      - {path: _test\.go, linters: [funlen, forbidigo]}
      # A deferred Close releases a resource. Code that needs the result of Close calls it directly.
      - {source: '^\s*defer [\w.]+\.Close\(\)', linters: [errcheck]}
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
formatters:
  enable: [gci]
  settings:
    gci: {sections: [standard, default, localmodule]}
