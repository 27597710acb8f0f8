// The failover of a fabric on the Planet page.

import { Feed, direction, planetOf, trio } from './feed.mjs'
import { start, test } from './harness.mjs'

await start({ locations: 1 })

test('the page shows deputies, who is away and what blocks, until failover is off', async ({ page, open }) => {
  const members = [{ name: 'a', state: 'up', deputies: ['b', 'c'] }, { name: 'b', state: 'away', deputies: ['c', 'a'], silentMs: 20_000 }]
  const failover = { afterMs: 60_000, state: 'on', reason: '', blocked: 'the anchor b is away', anchor: 'b', voters: ['a', 'b', 'c'], members }
  const off = planetOf(trio(), [direction('a', 'b'), direction('a', 'c')])
  const feed = await new Feed({ ...off, failover }).attach(page)
  await open('planet')
  await page.getByTestId('planet-failover').getByText('after 1 minute of silence').waitFor()
  await page.getByTestId('planet-failover').getByText('With the voters a, b, c').waitFor()
  await page.getByTestId('planet-failover-blocked').getByText('The anchor b is away.').waitFor()
  await page.getByTestId('planet-failover-a').getByText('deputies: b, c').waitFor()
  await page.getByTestId('planet-failover-b').getByText('away for 20 seconds').waitFor()
  feed.tell('state', off)
  await page.getByTestId('planet-failover').waitFor({ state: 'hidden' })
})
