name: download-artifact
description: Downloads and unpacks an artifact.
inputs:
  name: {description: The artifact's name, required: true}
  path: {description: The directory for its files, default: .}
runs: {using: node20, main: main.js}
