const {save} = require('./lib/cache')
const {input, run} = require('./lib/runner')

if (input('cache') === 'true') save(['GOMODCACHE', 'GOCACHE'].map(name => run('go', ['env', name])))
