name: cache
description: Restores directories. Its post step saves them unless the key matched.
inputs:
  path: {description: The directories, required: true}
  key: {description: The key, required: true}
  restore-keys: {description: Prefixes of other keys to restore}
outputs:
  cache-hit: {description: Whether the key matched}
runs: {using: node20, main: main.js, post: post.js, post-if: success()}
