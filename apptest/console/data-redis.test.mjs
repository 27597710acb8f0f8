// The Redis keys of a collection on the Data page.

import assert from 'node:assert/strict'
import { start, test, until } from './harness.mjs'

const { api } = await start({ locations: 'fra' })

test('keys are listed by pattern and type, and open page by page as text', async ({ page, open, axe, shot, narrow }) => {
  const markup = '<img src=x onerror="localStorage.ran=1">\u202e'
  const binary = { base64: Buffer.from([0xff, 0x41, 0]).toString('base64') }
  await api('POST', '/collection', { name: 'game' })
  await api('POST', '/redis/game', [
    ['SET', 'session:kim', markup, 'EX', 4 * 3600], ['HSET', markup, 'avatar', binary], ['SADD', binary, 'red', 'blue'],
    ['ZADD', 'scores', 1.5, 'kim', '+inf', 'ada'], ['RPUSH', 'jobs', Array.from({ length: 250 }, (_, i) => `job ${i}`)],
    ...Array.from({ length: 250 }, (_, i) => ['XADD', 'orders', `${i + 1}-0`, 'order', `no ${i}`]),
  ])
  await open('data/game')
  await page.getByTestId('data-tab-redis').click()
  const keys = page.getByTestId('redis-keys').locator('.table-body .table-row')
  const card = page.getByTestId('redis-key')
  const choose = (text) => keys.filter({ hasText: text }).click()

  assert.match(await keys.filter({ hasText: 'session:kim' }).textContent(), /string43 B4 h$/)
  await choose('session:kim')
  assert.equal(await card.locator('pre').textContent(), '<img src=x onerror="localStorage.ran=1">⟨U+202E⟩')
  await choose('<img')
  await card.getByText('binary \\xffA\\x00').waitFor()
  await choose('\\xffA')
  await card.getByText('blue').waitFor()
  await choose('scores')
  await card.getByText('inf').waitFor()
  assert.equal(await page.evaluate('localStorage.ran'), undefined)
  await axe()
  await shot(page, 'data-redis')

  for (const [key, last] of [['250 elements', 'job 249'], ['250 messages', 'order no 249']]) {
    await choose(key)
    await until(async () => {
      await card.getByRole('grid').evaluate((grid) => { grid.scrollTop = grid.scrollHeight })
      return card.getByText(last).isVisible()
    }, 'the last page')
  }
  await shot(page, 'data-redis-stream')

  await page.getByTestId('redis-pattern').fill('s*')
  await page.keyboard.press('Enter')
  await until(async () => await keys.count() === 2, 'the keys that match')
  await page.getByTestId('redis-type').selectOption('zset')
  await until(async () => await keys.count() === 1, 'the sorted set')
  await choose('scores')
  await narrow()
})
