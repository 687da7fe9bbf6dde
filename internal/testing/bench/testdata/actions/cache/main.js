const {restore} = require('./lib/cache')
const {input, lines} = require('./lib/runner')

restore(lines(input('path')), input('key'), lines(input('restore-keys')))
