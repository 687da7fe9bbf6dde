const crypto = require('crypto')
const {request} = require('./lib/artifact')
const {open} = require('./lib/blobs')
const {input} = require('./lib/runner')
const {unpack} = require('./lib/zip')

async function main(name, dir) {
  const {artifacts: [artifact]} = await request('ListArtifacts', {name_filter: name})
  const {workflow_run_backend_id, workflow_job_run_backend_id} = artifact
  const link = await request('GetSignedArtifactURL', {workflow_run_backend_id, workflow_job_run_backend_id, name})

  const zip = Buffer.concat(await (await open(link.signed_url)).toArray())
  const digest = `sha256:${crypto.createHash('sha256').update(zip).digest('hex')}`
  if (artifact.digest && artifact.digest !== digest) console.log(`::warning::got ${digest}, want ${artifact.digest}`)
  unpack(zip, dir)
}

main(input('name'), input('path'))
