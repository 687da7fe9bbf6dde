// Zip files of regular files, without the 64-bit extensions.

const fs = require('fs')
const path = require('path')
const zlib = require('zlib')

const signatures = {local: 0x04034b50, descriptor: 0x08074b50, central: 0x02014b50, end: 0x06054b50}
const deflated = 8

// record encodes pairs of a size in bytes and a number.
function record(...fields) {
  return Buffer.concat(fields.map(([size, value]) => {
    const field = Buffer.alloc(size)
    field.writeUIntLE(value, 0, size)
    return field
  }))
}

// pack yields the parts of a zip file. As in any streamed zip file, an entry's sizes follow its data.
exports.pack = function* (root, names, level) {
  const directory = []
  let offset = 0
  for (const name of names) {
    const file = path.join(root, name)
    const data = fs.readFileSync(file)
    const gzip = zlib.gzipSync(data, {level}) // has the deflated data and its checksum
    const body = gzip.subarray(10, -8)
    const text = Buffer.from(name)

    const format = record([2, 20], [2, 8], [2, deflated], [2, 0], [2, 0x5021])
    const sizes = record([4, gzip.readUInt32LE(gzip.length - 8)], [4, body.length], [4, data.length])
    const lengths = record([2, text.length], [2, 0])
    const entry = Buffer.concat([record([4, signatures.local]), format, Buffer.alloc(12), lengths, text, body,
      record([4, signatures.descriptor]), sizes])
    directory.push(record([4, signatures.central], [2, 0x032d]), format, sizes, lengths,
      record([6, 0], [2, 0], [2, fs.statSync(file).mode], [4, offset]), text)

    offset += entry.length
    yield entry
  }

  const list = Buffer.concat(directory)
  yield list
  yield record([4, signatures.end], [4, 0], [2, names.length], [2, names.length], [4, list.length], [4, offset], [2, 0])
}

exports.unpack = (zip, root) => {
  const end = zip.lastIndexOf(record([4, signatures.end]))
  const dirs = new Set()
  for (let at = zip.readUInt32LE(end + 16); zip.readUInt32LE(at) === signatures.central;) {
    const [method, nameLength, extraLength, commentLength] = [10, 28, 30, 32].map(field => zip.readUInt16LE(at + field))
    const [size, local] = [20, 42].map(field => zip.readUInt32LE(at + field))
    const file = path.join(root, zip.toString('utf8', at + 46, at + 46 + nameLength))
    at += 46 + nameLength + extraLength + commentLength
    if (file.endsWith('/')) continue

    const dir = path.dirname(file)
    if (!dirs.has(dir)) fs.mkdirSync(dir, {recursive: true})
    dirs.add(dir)

    const start = local + 30 + zip.readUInt16LE(local + 26) + zip.readUInt16LE(local + 28)
    const body = zip.subarray(start, start + size)
    fs.writeFileSync(file, method === deflated ? zlib.inflateRawSync(body) : body)
  }
}
