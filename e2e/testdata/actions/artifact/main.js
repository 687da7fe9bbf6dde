const fs = require('fs')
const {call, upload, download} = require('../results')

async function store(file, unzipAs) {
  const data = fs.readFileSync(file)
  const [name, type] = unzipAs ? [unzipAs, 'application/zip'] : [file, 'text/plain']
  const artifact = await call('ArtifactService/CreateArtifact', {name, version: 7, mime_type: type})
  await upload(artifact.signed_upload_url, data)
  await call('ArtifactService/FinalizeArtifact', {name, size: `${data.length}`})
}

async function load(name) {
  const artifact = await call('ArtifactService/GetSignedArtifactURL', {name})
  fs.writeFileSync(name, await download(artifact.signed_url))
}

if (process.env.INPUT_UPLOAD) store(process.env.INPUT_UPLOAD, process.env['INPUT_UNZIP-AS'])
if (process.env.INPUT_DOWNLOAD) load(process.env.INPUT_DOWNLOAD)
