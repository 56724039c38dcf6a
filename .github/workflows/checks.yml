name: checks
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  # A change gets .ci/run. Otherwise each fixed row of .ci/jobs.toml gets a machine, and so does .ci/explore.
  table:
    runs-on: ubuntu-24.04
    outputs:
      commands: ${{ steps.list.outputs.commands }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - id: list
        shell: bash
        run: |
          case $GITHUB_EVENT_NAME in
          push | pull_request) echo run ;;
          *) .ci/qualify --list | cut -f1 | cut -d/ -f1 | uniq | sed 's/^/run /' && echo explore ;;
          esac | jq -Rnr '"commands=\([inputs])"' >>"$GITHUB_OUTPUT"
  check:
    needs: table
    runs-on: ubuntu-24.04
    continue-on-error: ${{ matrix.command == 'explore' }}
    strategy:
      fail-fast: false
      matrix:
        command: ${{ fromJSON(needs.table.outputs.commands) }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the chart is upgraded from an earlier commit
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo env PATH="$PATH" .ci/${{ matrix.command }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: ${{ matrix.command }}
          path: |
            bin/jobs
            **/testdata/fuzz
