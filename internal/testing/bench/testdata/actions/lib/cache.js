// A cache client. Its requests, versions and commands are those of @actions/cache 4 on Linux. Paths are not patterns.

const crypto = require('crypto')
const fs = require('fs')
const path = require('path')
const {downloadFile, uploadBlocks} = require('./blobs')
const {call, upload} = require('./results')
const {run, saveState, setOutput, tempDir} = require('./runner')

const workspace = process.env.GITHUB_WORKSPACE
const archiveName = 'cache.tzst'

function versionOf(paths) {
  run('zstd', ['--quiet', '--version']) // the real client selects its compression this way
  return crypto.createHash('sha256').update([...paths, 'zstd-without-long', '1.0'].join('|')).digest('hex')
}

exports.restore = async (paths, key, prefixes) => {
  saveState('key', key)
  const entry = await call('CacheService/GetCacheEntryDownloadURL', {key, restore_keys: prefixes, version: versionOf(paths)})
  setOutput('cache-hit', entry.matched_key === key)
  if (!entry.ok) return console.log(`miss: ${key}`)

  const archive = path.join(tempDir(), archiveName)
  await downloadFile(entry.signed_download_url, archive, {'User-Agent': 'actions/cache'})
  run('tar', ['-xf', archive, '-P', '-C', workspace, '--use-compress-program', 'unzstd'])
  console.log(`restored ${entry.matched_key}: ${fs.statSync(archive).size} bytes`)
  fs.unlinkSync(archive)
  saveState('matched', entry.matched_key)
}

// save runs in the post step. It does nothing if restore found the exact key.
exports.save = async paths => {
  const {STATE_key: key, STATE_matched: matched} = process.env
  if (!key || matched === key) return

  const version = versionOf(paths)
  const dir = tempDir()
  const members = paths.filter(fs.existsSync).map(name => path.relative(workspace, name))
  fs.writeFileSync(path.join(dir, 'manifest.txt'), members.join('\n'))
  run('tar', ['--posix', '-cf', archiveName, '--exclude', archiveName, '-P', '-C', workspace,
    '--files-from', 'manifest.txt', '--use-compress-program', 'zstdmt'], dir)

  const archive = path.join(dir, archiveName)
  const {size} = fs.statSync(archive)
  const entry = await call('CacheService/CreateCacheEntry', {key, version})
  if (!entry.ok) throw new Error(`cannot create the cache ${key}`)
  if (size <= 128 << 20) await upload(entry.signed_upload_url, fs.readFileSync(archive))
  else await uploadBlocks(entry.signed_upload_url, fs.createReadStream(archive), 64 << 20)

  await call('CacheService/FinalizeCacheEntryUpload', {key, version, size_bytes: `${size}`})
  fs.unlinkSync(archive)
  console.log(`saved ${key}: ${size} bytes`)
}
