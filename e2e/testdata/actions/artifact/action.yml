name: artifact
description: Uploads or downloads one file, as the artifact of the same name.
inputs:
  upload: {description: The file to upload}
  unzip-as: {description: The name of an artifact for the files in the uploaded zip file}
  download: {description: The file to download}
runs: {using: node24, main: main.js}
