name: setup-go
description: Adds Go to PATH, and installs it from GO_DOWNLOAD_URL unless the tool cache has it. Restores and saves Go's caches.
inputs:
  go-version: {description: The exact version, required: true}
  cache: {description: Whether to restore and save GOMODCACHE and GOCACHE, default: "true"}
outputs:
  cache-hit: {description: Whether the caches were restored}
runs: {using: node20, main: main.js, post: post.js, post-if: success()}
