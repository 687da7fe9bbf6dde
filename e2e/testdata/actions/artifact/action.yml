name: artifact
description: Uploads or downloads one file, as the artifact of the same name.
inputs:
  upload: {description: The file to upload}
  download: {description: The file to download}
runs: {using: node24, main: main.js}
