# The linters that find faults; style is gofmt's and the reviewer's business.
version: "2"
run:
  timeout: 10m
linters:
  default: none
  enable:
    - asasalint
    - bidichk
    - bodyclose
    - durationcheck
    - errcheck
    - errorlint
    - gocheckcompilerdirectives
    - govet
    - ineffassign
    - makezero
    - misspell
    - nilerr
    - nolintlint
    - reassign
    - staticcheck
    - unconvert
    - unused
    - usestdlibvars
    - wastedassign
  settings:
    errcheck:
      exclude-functions:
        # Closing what was only read, or is being abandoned: there is nothing to do about an error.
        - (io.Closer).Close
        - (*os.File).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (understudy/internal/platform/vfs.File).Close
        - (*understudy/internal/streaming/commitlog.Slice).Close
        # What is printed for a person.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        - (*bufio.Writer).Write # Flush returns the error
        - (*bufio.Writer).WriteString
        - os.RemoveAll
        - os.Remove
    staticcheck:
      checks: ["all", "-ST1000", "-ST1003", "-ST1020", "-ST1021", "-ST1022", "-QF1001", "-QF1003", "-QF1008"]
    nolintlint:
      require-explanation: true
      require-specific: true
  exclusions:
    rules:
      - path: _test\.go
        linters: [errcheck]
      - path: internal/tools/(admin|cli)/ # error texts of Apache's tools, as they are
        text: ST1005
formatters:
  enable: [gofmt]
