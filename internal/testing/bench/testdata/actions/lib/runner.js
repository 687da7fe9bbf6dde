// The interface between an action and its runner.

const {execFileSync} = require('child_process')
const fs = require('fs')

exports.input = name => (process.env[`INPUT_${name.toUpperCase()}`] ?? '').trim()

exports.lines = text => text.split('\n').map(line => line.trim()).filter(Boolean)

exports.setOutput = (name, value) => fs.appendFileSync(process.env.GITHUB_OUTPUT, `${name}=${value}\n`)

exports.saveState = (name, value) => fs.appendFileSync(process.env.GITHUB_STATE, `${name}=${value}\n`)

exports.addPath = dir => {
  fs.appendFileSync(process.env.GITHUB_PATH, `${dir}\n`)
  process.env.PATH = `${dir}:${process.env.PATH}`
}

exports.tempDir = () => fs.mkdtempSync(`${process.env.RUNNER_TEMP}/action-`)

exports.run = (program, args, cwd) => execFileSync(program, args, {cwd, encoding: 'utf8'}).trim()
