import assert from 'node:assert/strict'
import { test } from 'node:test'
import { start } from '@selvedge-db/client/testing'

test('each user has their own tasks', async (t) => {
  const app = await start(t)
  const [alice, bob] = ['alice', 'bob'].map((name) => app.as(name, { roles: ['user'] }))
  await alice.call('addTask', { text: 'Water the plants' })
  assert.deepEqual(await alice.query('FOR t IN tasks RETURN t.text'), ['Water the plants'])
  assert.deepEqual(await bob.query('FOR t IN tasks RETURN t.text'), [])
  await assert.rejects(bob.collection('tasks').insert({ text: 'Forged', owner: 'alice', done: false, at: 0 }), { status: 403 })
})
