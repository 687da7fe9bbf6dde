name: cache
description: Restores one file. Its post step saves the file unless the key matched.
inputs:
  file: {description: The file, required: true}
  key: {description: The key, required: true}
  restore-key: {description: A prefix of other keys to restore, required: true}
runs: {using: node24, main: restore.js, post: save.js}
