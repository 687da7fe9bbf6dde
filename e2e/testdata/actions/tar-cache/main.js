const {execFileSync} = require('child_process')
const fs = require('fs')
const path = require('path')
const {call, upload} = require('../results')

const {GITHUB_WORKSPACE: workspace, HOME: home, RUNNER_TEMP: temp, INPUT_PATH: paths, INPUT_AGENT: agent} = process.env
const archive = path.join(temp, 'cache.tgz')
const name = {key: 'key', version: Buffer.from(paths).toString('hex')}
const tar = (...args) => execFileSync('tar', ['-z', '-P', '-C', workspace, ...args], {stdio: 'inherit'})

async function save() {
  tar('--posix', '-cf', archive, ...paths.split(' ').map(dir => path.relative(workspace, dir.replace('~', home))))
  const entry = await call('CacheService/CreateCacheEntry', name)
  await upload(entry.signed_upload_url, fs.readFileSync(archive))
  await call('CacheService/FinalizeCacheEntryUpload', {...name, size_bytes: `${fs.statSync(archive).size}`})
}

async function restore() {
  const entry = await call('CacheService/GetCacheEntryDownloadURL', name)
  const response = await fetch(entry.signed_download_url, {headers: {'User-Agent': agent}})
  fs.writeFileSync(archive, Buffer.from(await response.arrayBuffer()))
  console.log(`downloaded ${fs.statSync(archive).size < 1000 ? 'an empty' : 'the whole'} archive`)
  tar('-xf', archive)
}

process.env.INPUT_SAVE ? save() : restore()
