// Starts two locations, and serves the page of the board with tokens for it. $PORT is that of the page; the locations have the next two.

import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import { delimiter, extname } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { connect } from '@selvedge-db/client'

const port = Number(process.env.PORT || 8500)
const here = fileURLToPath(new URL('.', import.meta.url))
const apiKey = 'demo.root.secret'

// The command is that of the repository, or one in the PATH.
const built = existsSync(`${here}../../go.mod`) ? [`${here}../../bin`] : []
const selvedge = spawn('selvedge', ['dev', '--edition', '2', '--locations', 'fra,syd', '--port', String(port + 1), '--api-key', apiKey], {
  env: { ...process.env, PATH: [...built, process.env.PATH].join(delimiter) }, stdio: ['ignore', 'pipe', 'inherit'],
})
selvedge.on('error', () => { console.error('There is no command selvedge: build it with make, or put it into your PATH.'); process.exit(1) })
selvedge.on('exit', (code) => process.exit(code ?? 0))
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => selvedge.kill('SIGTERM'))
for await (const text of createInterface({ input: selvedge.stdout })) if (text === 'ready') break
selvedge.stdout.resume()

const db = connect(`http://127.0.0.1:${port + 1}`, { apiKey })
await db.collection('tasks').create({ crdt: { votes: { type: 'counter' } } }) // votes add up, wherever they are given
await db.request('PUT', '/role/member', { body: { collections: { tasks: ['read', 'write'] } } })
await db.collection('tasks').insertMany([{ text: 'Order the cake', votes: 2 }, { text: 'Choose the music', votes: 1 }, { text: 'Invite everybody', votes: 0, done: true }])

let link = 'up'
const answers = {
  // An application of yours gives a token to those who have signed in, with a role that says what they may do.
  'GET /token': () => db.ticket({ roles: ['member'], seconds: 600 }),
  'GET /link': () => link,
  'POST /link': async () => {
    const state = link === 'up' ? 'cut' : 'up'
    await Promise.all(['fra/syd', 'syd/fra'].map((way) => db.request('PUT', `/mesh/links/${way}`, { body: { state } })))
    return link = state
  },
  'GET /client.js': () => readFile(createRequire(import.meta.url).resolve('@selvedge-db/client')),
  'GET /': () => readFile(`${here}page/index.html`),
  'GET /board.js': () => readFile(`${here}page/board.js`),
  'GET /board.css': () => readFile(`${here}page/board.css`),
}
const types = { '.js': 'text/javascript', '.css': 'text/css' }

createServer(async (request, response) => {
  const answer = answers[`${request.method} ${request.url}`]
  if (!answer) return response.writeHead(404).end()
  try {
    const body = await answer()
    response.writeHead(200, { 'Content-Type': request.url === '/' ? 'text/html' : types[extname(request.url)] ?? 'text/plain', 'Cache-Control': 'no-store' }).end(body)
  } catch (error) {
    response.writeHead(502).end(error.message)
  }
}).listen(port, '127.0.0.1', () => console.log(`The board is at http://127.0.0.1:${port}`))
