const {save} = require('./lib/cache')
const {input, lines} = require('./lib/runner')

save(lines(input('path')))
