// Node loads this file before an action. It records each list of the job's own paths that the action hashes, and
// changes no result. cache_paths.go appends the call of recordPaths, and reads the records.
function recordPaths(jobDir, recordFile) {
  // The action and its child processes see only the job's own options.
  const options = (process.env.NODE_OPTIONS || '').replace(/ --require "(\\.|[^"\\])*\/cache-paths\.cjs"$/, '')
  if (options) process.env.NODE_OPTIONS = options
  else delete process.env.NODE_OPTIONS

  const {appendFileSync} = require('fs')
  const {prototype} = require('crypto').Hash
  const {update} = prototype

  const isOwnPath = path => [jobDir, '~'].some(dir => (path.replace(/^!/, '') + '/').startsWith(dir + '/'))
  const isPathList = data => typeof data === 'string' && data.length <= 1 << 16 && data.split('|').some(isOwnPath)

  prototype.update = function (data, ...rest) {
    try {
      if (isPathList(data)) appendFileSync(recordFile, JSON.stringify(data) + '\n', {mode: 0o600})
    } catch (_) {
      // Without the record, the cache misses.
    }
    return update.call(this, data, ...rest)
  }
}
