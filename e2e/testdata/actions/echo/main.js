const fs = require('fs')

const text = process.env.INPUT_TEXT
console.log(`main: ${text}`)
fs.appendFileSync(process.env.GITHUB_OUTPUT, `upper-case=${text.toUpperCase()}\n`)
fs.appendFileSync(process.env.GITHUB_STATE, `text=${text}\n`)
