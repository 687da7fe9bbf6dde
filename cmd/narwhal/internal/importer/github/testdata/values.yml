name: values
on:
  push: {branches: [main]}
  workflow_dispatch:
    inputs:
      greeting: {default: "it's $(hostname); \"x\""}
      loud: {type: boolean, default: true}
env:
  MODE: ${{ github.event_name == 'push' && 'release' || 'trial' }}
jobs:
  build:
    runs-on: ubuntu-latest
    container: narwhal/debian:local
    outputs:
      version: ${{ steps.Read-Version.outputs.the-version }}
    steps:
      - uses: actions/checkout@v4
      - id: Read-Version
        run: |
          echo "the-version=1.2 beta" >> "$GITHUB_OUTPUT"
          printf 'notes<<EOT\na=b\nc\nEOT\n' >> "$GITHUB_OUTPUT"
          echo "color=blue" >> $GITHUB_ENV
          mkdir -p tools out/sub && printf '#!/bin/sh\necho tool ran\n' > tools/tool && chmod +x tools/tool
          echo "$PWD/tools" >> $GITHUB_PATH
      - run: |
          test "$(tool)" = "tool ran"
          test "${{ env.color }}-$MODE" = blue-trial
          test '${{ steps.read-version.outputs.notes }}' = "$(printf 'a=b\nc')"
          echo '${{ inputs.greeting }}' > out/sub/greeting
          echo "${{ inputs.loud }}" > out/loud
      - if: steps.read-version.outputs.the-version != '1.2 beta' || startsWith(env.color, 'r')
        run: exit 1
      - if: failure()
        run: exit 1
      - uses: actions/upload-artifact@v4
        with: {name: result, path: out/, if-no-files-found: error}
  check:
    needs: build
    if: inputs.loud
    runs-on: ubuntu-latest
    container: narwhal/debian:local
    strategy:
      matrix:
        file: [loud, sub/greeting]
    steps:
      - uses: actions/download-artifact@v4
        with: {name: result, path: got}
      - working-directory: got
        run: |
          test "${{ needs.build.outputs.version }}" = "1.2 beta"
          test "$(cat loud)" = true
          grep -F 's $(hostname); "x"' sub/greeting
          cat ${{ matrix.file }}
