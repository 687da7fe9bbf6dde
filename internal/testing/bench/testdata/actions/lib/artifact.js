// An artifact client. Its requests are those of @actions/artifact 2.

const {call} = require('./results')

// request adds the IDs of the run and the job, which are in the runtime token.
exports.request = (method, fields) => {
  const claims = JSON.parse(Buffer.from(process.env.ACTIONS_RUNTIME_TOKEN.split('.')[1], 'base64url'))
  const [, run, job] = claims.scp.split(' ').find(scope => scope.startsWith('Actions.Results:')).split(':')
  return call(`ArtifactService/${method}`, {workflow_run_backend_id: run, workflow_job_run_backend_id: job, ...fields})
}
