const crypto = require('crypto')
const fs = require('fs')
const path = require('path')
const {request} = require('./lib/artifact')
const {uploadBlocks} = require('./lib/blobs')
const {input} = require('./lib/runner')
const {pack} = require('./lib/zip')

function listFiles(root, dir) {
  return fs.readdirSync(path.join(root, dir), {withFileTypes: true}).flatMap(entry => {
    const name = path.join(dir, entry.name)
    return entry.isDirectory() ? listFiles(root, name) : [name]
  })
}

async function main(name, source) {
  const isDirectory = fs.statSync(source).isDirectory()
  const root = isDirectory ? source : path.dirname(source)
  const files = isDirectory ? listFiles(root, '') : [path.basename(source)]

  const hash = crypto.createHash('sha256')
  let size = 0
  function* measured(parts) {
    for (const part of parts) {
      hash.update(part)
      size += part.length
      yield part
    }
  }

  const artifact = await request('CreateArtifact', {name, version: 4})
  await uploadBlocks(artifact.signed_upload_url, measured(pack(root, files, Number(input('compression-level')))), 8 << 20)
  await request('FinalizeArtifact', {name, size: `${size}`, hash: `sha256:${hash.digest('hex')}`})
  console.log(`uploaded ${files.length} files: ${size} bytes`)
}

main(input('name'), input('path'))
