// The templates `dispatch` and `react` in a browser, with sign-in at the issuer of selvedge dev.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after } from 'node:test'
import { promisify } from 'node:util'
import { binary, start, test } from './harness.mjs'
import { editFile, initProject, order, placeOrder, signIn } from './projects.mjs'

const folder = mkdtempSync(join(tmpdir(), 'selvedge-templates-'))
after(() => rmSync(folder, { recursive: true }))
const { planet } = await start({ locations: 'fra,nyc', args: ['--wan', 'none'] })

/** @param {string} project @param {string} command */
async function selvedge(project, command) {
  const { stdout, stderr } = await promisify(execFile)(binary, [command, '--url', planet.url(), '--api-key', planet.key], { cwd: join(folder, project) })
  return stdout + stderr
}

/** Makes the second version of `dispatch`, whose orders require a fee. Its migration throws. @param {string} project */
function addFee(project) {
  editFile(join(project, 'selvedge.yaml'), 'cents, state, at]', 'cents, state, at, fee]')
  editFile(join(project, 'selvedge.yaml'), 'runIn: regions}', 'runIn: regions}\n  - {name: 002-fee, runIn: regions}')
  editFile(join(project, 'functions/placeOrder.ts'), "state: 'unpaid'", "fee: 200, state: 'unpaid'")
  editFile(join(project, 'functions/api.ts'), 'Join a team first.', 'Members only.')
  editFile(join(project, 'public/index.html'), '<title>Dispatch', '<title>Fees')
  writeFileSync(join(project, 'migrations/002-fee.js'), `export default (cursor, db) => {
    const orders = db.query('FOR o IN orders FILTER o._key > @after SORT o._key LIMIT 100 RETURN o', { after: cursor ?? '' })
    for (const order of orders) db.update('orders', order._key, { fee: order.fee ?? 0 })
    if (orders.length > 0) throw new Error('no tariff')
    return orders.at(-1)?._key
  }`)
}

test('an open page works through a failed deploy, a good one and a rollback', async ({ page, shot, narrow }) => {
  const project = join(folder, 'delivery')
  initProject(project, 'dispatch')
  await selvedge('delivery', 'apply')
  await page.goto(`http://delivery.localhost:${planet.port}/`)
  await signIn(page, 'alice')
  await page.getByRole('button', { name: 'Start' }).click()
  const interruptions = []
  page.on('framenavigated', () => interruptions.push('a navigation'))
  await page.exposeFunction('interrupted', (text) => interruptions.push(text))
  await page.evaluate(`new MutationObserver(() => {
    for (const { textContent } of document.querySelectorAll('[role=status], [role=alert], #backlog')) if (!/^(Waiting|$)/.test(textContent)) interrupted(textContent)
  }).observe(document.body, { subtree: true, childList: true, characterData: true })`)

  let placed = 0
  const orderOne = () => placeOrder(page, 'Tulips', `Flat ${++placed}, Torstraße`)
  // Orders are placed during the command, and one after it. The result is the fees of all orders, oldest first.
  async function workThrough(command) {
    let running = true
    const work = async () => { while (running) await orderOne() }
    await Promise.all([command.finally(() => { running = false }), work()])
    await orderOne()
    await page.locator('#backlog', { hasText: `: ${placed},` }).waitFor()
    const query = "FOR o IN orders FILTER o.state == 'paid' AND o.cents == 2500 SORT o.at RETURN o.fee"
    const { result } = await planet.api('POST', '/cursor', { query, batchSize: 1000 }, { fabric: 'delivery' })
    assert.deepEqual([result.length, interruptions], [placed, []])
    return result.map((fee) => `${fee} `).join('')
  }
  const served = () => page.evaluate(async () => {
    const [html, backlog] = await Promise.all([fetch('/'), fetch('/api/backlog')])
    return [/<title>(\w+)/.exec(await html.text())[1], backlog.status, await backlog.text()]
  })
  const firstVersion = ['Dispatch', 401, 'Join a team first.']
  await orderOne()

  addFee(project)
  assert.match(await workThrough(assert.rejects(selvedge('delivery', 'apply'), /no tariff/)), /^(null )+$/)
  assert.deepEqual(await served(), firstVersion)

  editFile(join(project, 'migrations/002-fee.js'), "if (orders.length > 0) throw new Error('no tariff')", '')
  const fees = await workThrough(selvedge('delivery', 'apply'))
  assert.match(fees, /^(0 )+(200 )+$/)
  assert.deepEqual(await served(), ['Fees', 401, 'Members only.'])

  const rollback = selvedge('delivery', 'rollback')
  assert.match(await workThrough(rollback), new RegExp(`^${fees}(200 )*(null )+$`))
  assert.match(await rollback, /002-fee/)
  assert.deepEqual(await served(), firstVersion)

  await order(page).last().getByRole('button', { name: 'Hand over' }).click()
  await page.locator('#backlog', { hasText: `: ${placed - 1},` }).waitFor()
  await page.reload()
  await order(page, 'delivered').waitFor()
  await narrow()
  await shot(page, 'dispatch-phone')
})

test('the template react has routes, sign-in and a live query', async ({ page, expect, axe, shot, narrow }) => {
  initProject(join(folder, 'tasks'), 'react')
  await selvedge('tasks', 'apply')
  const site = `http://tasks.localhost:${planet.port}`
  await page.goto(`${site}/done?state=mine`)
  await signIn(page, 'alice')
  assert.equal(page.url(), `${site}/done?state=mine`)
  await page.getByRole('link', { name: 'Open' }).click()
  await page.getByLabel('New task').fill('<b>Tea</b> für Zoë')
  await page.getByRole('button', { name: 'Add' }).click()
  await planet.api('POST', '/document/tasks', { text: 'Call Bob', owner: 'login:alice', done: false, at: 1 }, { fabric: 'tasks' })
  await page.getByLabel('Call Bob').click()
  await page.getByLabel('Call Bob').waitFor({ state: 'detached' })
  await page.getByLabel('<b>Tea</b> für Zoë').waitFor()
  await axe()
  await shot(page, 'react')
  await narrow()
  await shot(page, 'react-phone')

  const editSession = (changes) => page.evaluate((changes) => {
    const key = Object.keys(sessionStorage).find((name) => name.startsWith('oidc.user'))
    sessionStorage[key] = JSON.stringify({ ...JSON.parse(sessionStorage[key]), ...changes })
  }, changes)
  await editSession({ access_token: 'expired', expires_at: 1 })
  await page.goto(`${site}/done`)
  await page.getByLabel('Call Bob').waitFor()

  await page.getByRole('button', { name: 'Sign out' }).click()
  await signIn(page, 'bob')
  await page.getByText('No tasks.').waitFor()
  await editSession({ refresh_token: 'ended', expires_at: 1 })
  await page.reload({ waitUntil: 'commit' })
  await page.getByRole('button', { name: 'Sign in' }).waitFor()

  const sandboxed = `${planet.url()}/_site/demo/tasks/`
  assert.doesNotMatch(await (await fetch(`${sandboxed}app.js`)).text(), /function accessToken/, 'minified')
  expect.errors(/\/app\.(js|css)'/)
  await page.goto(sandboxed)
  await page.getByRole('link', { name: 'its own origin' }).waitFor()
})
