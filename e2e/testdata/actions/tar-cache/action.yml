name: tar-cache
description: Restores or saves directories with the requests and tar commands of GitHub's cache client.
inputs:
  path: {description: 'The directories, separated by spaces', required: true}
  save: {description: Whether to save instead of restoring}
  agent: {description: The User-Agent of the download, default: actions/cache}
runs: {using: node24, main: main.js}
