const fs = require('fs')
const {call, upload} = require('../results')

async function save({INPUT_FILE: file, INPUT_KEY: key, STATE_matched: matched}) {
  if (matched === key) return
  const data = fs.readFileSync(file)
  const entry = await call('CacheService/CreateCacheEntry', {key, version: '1'})
  await upload(entry.signed_upload_url, data)
  await call('CacheService/FinalizeCacheEntryUpload', {key, version: '1', size_bytes: `${data.length}`})
  console.log(`saved: ${key}`)
}

save(process.env)
