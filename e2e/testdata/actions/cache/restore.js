const fs = require('fs')
const {call, download} = require('../results')

async function restore({INPUT_FILE: file, INPUT_KEY: key, 'INPUT_RESTORE-KEY': prefix}) {
  const entry = await call('CacheService/GetCacheEntryDownloadURL', {key, restore_keys: [prefix], version: '1'})
  console.log(entry.ok ? `hit: ${entry.matched_key}` : 'miss')
  if (!entry.ok) return
  fs.writeFileSync(file, await download(entry.signed_download_url))
  fs.appendFileSync(process.env.GITHUB_STATE, `matched=${entry.matched_key}\n`)
}

restore(process.env)
