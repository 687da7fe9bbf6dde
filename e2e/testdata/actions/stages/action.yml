name: stages
description: >-
  Prints numbered lines until the file "first" exists in RUNNER_TEMP, and then waits for the file "second". It has a step
  with a post step before and after each of these.
runs:
  using: composite
  steps:
    - {uses: acme/actions/echo@v1, with: {text: before}}
    - shell: sh
      run: |
        i=0
        until [ $i -gt 10 ] && [ -e "$RUNNER_TEMP/first" ]; do echo line $i; i=$((i+1)); sleep 0.1; done
        echo "total: $i"
    - {uses: acme/actions/echo@v1, with: {text: between}}
    - shell: sh
      run: |
        echo "stage: second"
        until [ -e "$RUNNER_TEMP/second" ]; do sleep 0.1; done
    - {uses: acme/actions/echo@v1, with: {text: after}}
