import assert from 'node:assert/strict'
import { test } from 'node:test'
import { start } from '@selvedge-db/client/testing'

const texts = 'FOR n IN notes FILTER n._key != "welcome" SORT n.text RETURN n.text'

test('a guest sees only own and shared notes', async (t) => {
  const app = await start(t)
  const ada = app.as('ada', { roles: ['guest'] })
  await ada.call('addNote', { text: 'mine' })
  await ada.call('addNote', { text: 'ours', shared: true })
  assert.deepEqual(await ada.query(texts), ['mine', 'ours'])
  assert.deepEqual(await app.as('bob', { roles: ['guest'] }).query(texts), ['ours'])
  await assert.rejects(ada.call('addNote', { text: ' ' }), { code: 'bad-text' })
})

test('a note that is written during a cut arrives after it', async (t) => {
  const app = await start(t, { locations: ['fra', 'syd'] })
  await app.cut('syd')
  await app.as('ada', { roles: ['guest'], at: 'syd' }).call('addNote', { text: 'hello' })
  assert.deepEqual(await app.at('fra').query(texts), [])
  await app.heal()
  assert.deepEqual(await app.at('fra').query(texts), ['hello'])
})
