name: upload-artifact
description: Uploads a file or a directory as a zip file.
inputs:
  name: {description: The artifact's name, default: artifact}
  path: {description: The file or directory, required: true}
  compression-level: {description: The level of zlib, default: "6"}
runs: {using: node20, main: main.js}
