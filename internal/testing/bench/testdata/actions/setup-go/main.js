const crypto = require('crypto')
const fs = require('fs')
const path = require('path')
const {downloadFile} = require('./lib/blobs')
const {restore} = require('./lib/cache')
const {addPath, input, run, tempDir} = require('./lib/runner')

// install downloads and extracts the toolchain, and then copies it into the tool cache, as @actions/tool-cache does.
async function install(dir) {
  const archive = path.join(tempDir(), 'go.tar.gz')
  const extracted = tempDir()
  await downloadFile(process.env.GO_DOWNLOAD_URL, archive)
  run('tar', ['xz', '--warning=no-unknown-keyword', '--overwrite', '-C', extracted, '-f', archive])

  fs.cpSync(extracted, dir, {recursive: true})
  fs.writeFileSync(`${dir}.complete`, '')
}

async function main() {
  const {RUNNER_TOOL_CACHE: tools, RUNNER_OS: system, ImageOS: image} = process.env
  const version = input('go-version')
  const dir = path.join(tools, 'go', version, process.arch)
  if (!fs.existsSync(dir) || !fs.existsSync(`${dir}.complete`)) await install(dir)
  addPath(path.join(dir, 'bin'))

  const programs = path.join(run('go', ['env', 'GOPATH']), 'bin')
  fs.mkdirSync(programs, {recursive: true})
  addPath(programs)
  console.log(run('go', ['version']))

  if (input('cache') === 'true') {
    const sum = crypto.createHash('sha256').update(fs.readFileSync('go.sum')).digest('hex')
    const dirs = ['GOMODCACHE', 'GOCACHE'].map(name => run('go', ['env', name]))
    await restore(dirs, `setup-go-${system}-${process.arch}-${image}-go-${version}-${sum}`, [])
  }

  console.log(`##[add-matcher]${path.join(__dirname, 'matchers.json')}`)
  console.log(run('go', ['env']))
}

main()
