const fs = require('fs')

const {RUNNER_TOOL_CACHE: cache, INPUT_VERSION: version, RUNNER_NAME: runner} = process.env
const dir = `${cache}/tool/${version}/x64`
if (!fs.existsSync(`${dir}.complete`)) {
  fs.mkdirSync(dir, {recursive: true})
  fs.writeFileSync(`${dir}/tool`, `#!/bin/sh\necho tool ${version}, installed on ${runner}\n`, {mode: 0o755})
  fs.writeFileSync(`${dir}.complete`, '')
}
fs.appendFileSync(process.env.GITHUB_PATH, `${dir}\n`)
