name: echo
description: Prints a text in its main step and again in its post step.
inputs:
  text: {description: The text, default: hello}
outputs:
  upper-case: {description: The text in upper case}
runs: {using: node24, main: main.js, post: post.js}
