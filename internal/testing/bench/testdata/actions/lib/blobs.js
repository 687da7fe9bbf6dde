// Streaming transfers.

const fs = require('fs')
const http = require('http')
const {pipeline} = require('stream/promises')
const {upload} = require('./results')

exports.open = (url, headers) => new Promise((resolve, reject) => {
  http.get(url, {headers}, response => {
    if (response.statusCode === 200) resolve(response)
    else reject(new Error(`status ${response.statusCode}`))
  }).on('error', reject)
})

exports.downloadFile = async (url, file, headers) => pipeline(await exports.open(url, headers), fs.createWriteStream(file))

// uploadBlocks sends an iterable of buffers as one blob. It joins them into blocks of at least blockSize bytes.
exports.uploadBlocks = async (url, buffers, blockSize) => {
  const ids = []
  let pending = []
  let size = 0
  const flush = () => {
    const id = Buffer.from(`${ids.length}`.padStart(48, '0')).toString('base64')
    const block = Buffer.concat(pending)
    ids.push(id)
    pending = []
    size = 0
    return upload(`${url}&comp=block&blockid=${encodeURIComponent(id)}`, block)
  }

  for await (const buffer of buffers) {
    pending.push(buffer)
    size += buffer.length
    if (size >= blockSize) await flush()
  }
  if (size > 0) await flush()

  await upload(`${url}&comp=blocklist`, `<BlockList>${ids.map(id => `<Latest>${id}</Latest>`).join('')}</BlockList>`)
}
