import assert from 'node:assert/strict'
import { test } from 'node:test'
import { start } from '@selvedge-db/client/testing'

// Each user has 1,000 credits, which are in the escrow of the location where they have joined.
async function join(app, user, at) {
  await app.at(at).stream('accountEvents').publish({ type: 'created', user })
  await app.settle()
  return app.as(user, { roles: ['signedIn'], at })
}

// Sam and Ada are in Frankfurt, and Bob is in Sydney.
async function open(t) {
  const app = await start(t, { locations: ['fra', 'syd'] })
  return { app, sam: await join(app, 'sam', 'fra'), ada: await join(app, 'ada', 'fra'), bob: await join(app, 'bob', 'syd') }
}

// list starts an auction of two minutes, and returns the key of its lot.
async function list(app, sam, title = 'Vase') {
  const { _key: photo } = await sam.collection('photos').insert({ owner: 'sam', listed: false })
  await sam.collection('photos').file(photo, 'photo').put('a picture', { type: 'image/png' })
  const { lot } = await sam.call('sell', { title, description: '', startPrice: 10, minutes: 2, photo })
  await app.settle()
  return lot
}

// expectCredits compares the wallets, and the sum that bids hold, at every location.
async function expectCredits(app, expected) {
  await app.settle()
  for (const location of app.locations) {
    const [actual] = await app.at(location).query`
      RETURN MERGE(APPEND((FOR w IN wallets RETURN {[w._key]: w.credits}), [{held: SUM(FOR b IN bids RETURN b.held)}]))`
    assert.deepEqual(actual, expected, location)
  }
}

async function winner(app, lot) {
  const { closed, highest } = await app.db.collection('lots').get(lot)
  return closed ? highest?.bidder ?? 'nobody' : 'still open'
}

test('the highest bid pays the seller, and the others come back', async (t) => {
  const { app, sam, ada, bob } = await open(t)
  const [lot, unsold, removed, stopped] = [await list(app, sam), await list(app, sam), await list(app, sam), await list(app, sam)]
  await ada.call('bid', { lot: removed, amount: 70 })
  await app.db.collection('lots').update(stopped, { closed: true }) // by hand, without a seal
  await assert.rejects(ada.call('bid', { lot: stopped, amount: 70 }), { code: 'ended' })
  await app.db.collection('lots').remove(removed)
  await ada.call('bid', { lot, amount: 100 })
  await expectCredits(app, { sam: 1000, ada: 900, bob: 1000, held: 100 })
  await bob.call('bid', { lot, amount: 150 })
  await expectCredits(app, { sam: 1000, ada: 1000, bob: 850, held: 150 })

  await app.advance('3m')
  assert.deepEqual([await winner(app, lot), await winner(app, unsold)], ['bob', 'nobody'])
  await assert.rejects(ada.call('bid', { lot, amount: 200 }), { code: 'ended' })
  await expectCredits(app, { sam: 1150, ada: 1000, bob: 850, held: 0 })
})

test('late bids behind a cut extend the auction, and win it', async (t) => {
  const { app, sam, ada, bob } = await open(t)
  const lot = await list(app, sam)
  const { endsAt } = await app.db.collection('lots').get(lot)
  await app.cut('syd')
  await ada.call('bid', { lot, amount: 100 })
  await app.advanceTo(endsAt - 15_000)
  await bob.call('bid', { lot, amount: 50 })
  await app.advanceTo(endsAt + 1000)
  await bob.call('bid', { lot, amount: 120 }) // in time only because of his first bid
  await assert.rejects(ada.call('bid', { lot, amount: 200 }), { code: 'ended' })
  await app.advance('1m')
  assert.equal(await winner(app, lot), 'still open') // Frankfurt does not take Ada for the winner

  await app.heal()
  await app.advance('2m')
  assert.equal(await winner(app, lot), 'bob')
  await expectCredits(app, { sam: 1120, ada: 1000, bob: 880, held: 0 })
})

test('one bidder cannot overspend at two locations, and is paid back once', async (t) => {
  const { app, sam, ada, bob } = await open(t)
  const adaInSydney = app.connect({ at: 'syd', retries: 0, token: await app.db.ticket({ roles: ['signedIn'], attributes: { user: 'ada' } }) })
  const [vase, lamp] = [await list(app, sam, 'Vase'), await list(app, sam, 'Lamp')]
  await adaInSydney.call('bid', { lot: vase, amount: 100 }) // this brings half of her credits to Sydney
  await app.settle()

  await app.cut('syd')
  await ada.call('bid', { lot: vase, amount: 500 })
  await assert.rejects(adaInSydney.call('bid', { lot: lamp, amount: 500 }), { code: 'rights-unreachable' })
  await adaInSydney.call('bid', { lot: lamp, amount: 400 })
  await bob.call('bid', { lot: vase, amount: 500 }) // now both locations want to pay her 100 back
  await app.settle()
  await app.heal()
  await app.advance('5m')
  assert.deepEqual([await winner(app, vase), await winner(app, lamp)], ['ada', 'ada']) // of equal bids, the earlier wins
  await expectCredits(app, { sam: 1900, ada: 100, bob: 1000, held: 0 })
})

test('a bid that misses the seal loses, and comes back', async (t) => {
  const { app, sam, ada, bob } = await open(t)
  const lot = await list(app, sam)
  await ada.call('bid', { lot, amount: 100 })
  await app.advance('100s')
  await app.cut('syd')
  // This stands for a seal that crosses a bid in the last milliseconds.
  await app.db.request('PUT', `/document/lots/${lot}/seal`, { body: {} })
  await app.advance('1s')
  await bob.call('bid', { lot, amount: 150 })
  await app.heal()
  await expectCredits(app, { sam: 1000, ada: 900, bob: 850, held: 250 })

  await app.db.collection('lots').update(lot, { closed: true })
  assert.equal(await winner(app, lot), 'ada')
  await expectCredits(app, { sam: 1100, ada: 900, bob: 1000, held: 0 })
})

test('a user can do nothing but sell, bid and search', async (t) => {
  const { app, sam, ada, bob } = await open(t)
  const lot = await list(app, sam, 'Wine glass')
  await ada.call('bid', { lot, amount: 20, bidder: 'bob' })
  await expectCredits(app, { sam: 1000, ada: 980, bob: 1000, held: 20 })
  for (const [amount, code] of [[20, 'too-low'], [1001, 'no-credits'], [-5, 'bad-input'], [20.5, 'bad-input'], ['30', 'bad-input']]) {
    await assert.rejects(bob.call('bid', { lot, amount }), { code })
  }
  await assert.rejects(sam.call('bid', { lot, amount: 30 }), { code: 'own-lot' })
  await assert.rejects(bob.call('bid', { lot: 'missing', amount: 30 }), { code: 'no-lot' })

  const { ticket } = await app.connect().callPublic('visit', {})
  const visitor = app.connect({ token: ticket })
  const { photo } = await sam.collection('lots').get(lot)
  for (const attempt of [
    () => visitor.call('bid', { lot, amount: 30 }),
    () => sam.collection('lots').update(lot, { closed: true }),
    () => sam.request('PUT', `/document/lots/${lot}/seal`, { body: {} }),
    () => sam.call('close', { value: { key: lot } }),
    () => sam.call('welcome', { value: { type: 'created', user: 'sam' } }),
    () => sam.stream('accountEvents').publish({ type: 'created', user: 'sam' }),
    () => sam.collection('wallets').update('sam', { credits: 5000 }),
    () => sam.collection('bids').insert({ lot, bidder: 'ada', amount: 30, held: 30 }),
    () => sam.collection('photos').file(photo.key, 'photo').put('another picture', { type: 'image/png' }),
    () => sam.query`FOR a IN accounts RETURN a`,
  ]) {
    await assert.rejects(attempt, ({ status }) => status === 403 || status === 404, String(attempt))
  }
  await assert.rejects(ada.call('sell', { title: 'Copy', description: '', startPrice: 1, minutes: 2, photo: photo.key }), { code: 'no-photo' })
  assert.deepEqual(await ada.query`FOR w IN wallets RETURN w._key`, ['ada'])
  assert.equal((await visitor.collection('lots').search('glass, wine'))[0]._key, lot)
})
