// Runs the examples of docs/auth/test-users.md: oidc-client-ts signs in at the issuer of selvedge dev.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import http from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { binary, freePorts, long, start } from './harness.mjs'

const guide = readFileSync(new URL('../../docs/auth/test-users.md', import.meta.url), 'utf8')
const [manifest, script] = [...guide.matchAll(/```\w+\n(.*?)```/gs)].map((block) => block[1])
const library = readFileSync(new URL('node_modules/oidc-client-ts/dist/browser/oidc-client-ts.min.js', import.meta.url), 'utf8')

const folder = mkdtempSync(join(tmpdir(), 'selvedge-issuer-'))
writeFileSync(join(folder, 'selvedge.yaml'), manifest)
const key = 'demo.root.secret'
const { planet, browser } = await start({ locations: 1, key, args: ['--app', folder] })
after(() => rmSync(folder, { recursive: true }))

// The page has a server of its own, as under the development server of a bundler.
const config = await (await fetch(`${planet.url()}/_site/demo/shop/config.json`)).text()
const html = `<!doctype html><script>${library}\n</script><script type="module">const { UserManager } = oidc\n${script}\nObject.assign(window, { users, user })</script>`
const port = await freePorts(1)
const site = http.createServer((request, response) => response.end(request.url === '/config.json' ? config : html)).listen(port, '127.0.0.1')
await once(site, 'listening')
after(() => site.close())

/**
 * Returns the subject that the database finds in a token.
 * @param {string} token
 */
async function subjectOf(token) {
  const reply = await planet.api('POST', '/cursor', { query: 'RETURN CURRENT_USER()' }, { fabric: 'shop', headers: { Authorization: `Bearer ${token}` } })
  return reply.result[0]
}

test('a sign-in outlasts an apply and a restart', { timeout: 3 * long }, async (t) => {
  const page = await browser.newPage()
  t.after(() => page.close())
  await page.goto(`http://shop.localhost:${port}/`, { waitUntil: 'commit' })
  await page.getByRole('button', { name: 'alice' }).click()
  await page.waitForFunction('window.user')
  const token = await page.evaluate('user.access_token')
  assert.equal(await subjectOf(token), 'login:alice')

  assert.match(execFileSync(binary, ['apply', folder, '--url', planet.url(), '--api-key', key], { encoding: 'utf8' }), /no changes/)
  await planet.end()
  await planet.open()
  assert.equal(await subjectOf(token), 'login:alice')
  const renewed = await page.evaluate('new oidc.UserManager({ ...users.settings, loadUserInfo: true }).signinSilent()')
  assert.deepEqual(renewed.profile.groups, ['staff'])
  assert.equal(await subjectOf(renewed.access_token), 'login:alice')

  await page.evaluate('void users.signoutRedirect()')
  await page.getByRole('button', { name: 'bob' }).waitFor()
})
