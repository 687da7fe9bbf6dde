// A client for the cache and artifact protocols.

async function send(url, options) {
  const response = await fetch(url, options)
  if (!response.ok) throw new Error(`status ${response.status}: ${await response.text()}`)
  return response
}

exports.call = async (method, request) => {
  const url = new URL(`/twirp/github.actions.results.api.v1.${method}`, process.env.ACTIONS_RESULTS_URL)
  const headers = {Authorization: `Bearer ${process.env.ACTIONS_RUNTIME_TOKEN}`, 'Content-Type': 'application/json'}
  return (await send(url, {method: 'POST', headers, body: JSON.stringify(request)})).json()
}

exports.upload = (url, body) => send(url, {method: 'PUT', headers: {'x-ms-blob-type': 'BlockBlob'}, body})

exports.download = async url => Buffer.from(await (await send(url)).arrayBuffer())
