name: setup-tool
description: Adds the program "tool" to PATH, and installs it unless the tool cache has it.
inputs:
  version: {description: The version, required: true}
runs: {using: node24, main: main.js}
