import assert from 'node:assert/strict'
import { test } from 'node:test'
import { start } from '@selvedge-db/client/testing'
import { Accounts, linkOf } from '../web/accounts'

const env = {
  SELVEDGE_SITE: 'https://shop.example/',
  MAIL_URL: 'https://mail.example/send',
  MAIL_HOST: 'mail.example',
  MAIL_KEY: 'key-of-the-test',
  MAIL_FROM: 'accounts@shop.example',
}
const ada = 'ada@example.test'
const password = 'correct horse'

const refuses = (promise, code) => assert.rejects(promise, { code })

/** Starts the application, and returns a visitor for each location. */
async function setUp(t, locations = ['fra']) {
  const app = await start(t, { locations, env })
  app.answer(env.MAIL_URL)
  const mails = () => app.requests.filter(({ url }) => url === env.MAIL_URL).map((request) => request.json())
  const visitors = locations.map((at) => {
    // Each call has a new client, because a client waits for the writes that it has seen elsewhere.
    const call = (action, fields) => app.connect({ at }).callPublic('accounts', { action, ...fields })
    const ask = async (action, email) => {
      await call(action, { email })
      await app.settle()
      return /https:\/\/shop\.example\/#(?:verify|reset)=(\w+)/.exec(mails().at(-1).text)[1]
    }
    return {
      call,
      ask,
      choose: (token, chosen = password) => call('choosePassword', { token, password: chosen }),
      signUp: async (email) => call('choosePassword', { token: await ask('signUp', email), password }),
      signIn: (email, typed = password) => call('signIn', { email, password: typed }),
      refresh: async ({ refreshToken }) => (await app.connect({ at }).callPublic('accountsRefresh', { refreshToken })).ticket,
      userOf: async (token) => (await app.connect({ at, token }).query('RETURN CURRENT_USER()'))[0],
    }
  })
  return { app, mails, visitors }
}

test('a user signs up, in and out, and deletes the account', async (t) => {
  const { app, mails, visitors: [visitor] } = await setUp(t)
  for (const email of ['ada', 'ada@example.test, eve@example.test', 'Ada <ada@example.test>', 'a da@example.test', 7, undefined]) {
    await refuses(visitor.call('signUp', { email }), 'bad-email')
  }
  await refuses(visitor.call('promote'), 'bad-action')

  const token = await visitor.ask('signUp', ' Ada@Example.TEST ')
  assert.equal(mails()[0].to, ada)
  await refuses(visitor.signIn(ada), 'wrong-password')
  await refuses(visitor.choose(token, 'short'), 'bad-password')
  const first = await visitor.choose(token)
  await refuses(visitor.choose(token, 'another password'), 'bad-link')
  assert.match(first.user, /^user-[0-9a-f-]{36}$/)

  const second = await visitor.signIn('ADA@example.test ')
  const ticket = await visitor.refresh(second)
  assert.equal(await visitor.userOf(ticket), first.user)
  for (const name of ['accounts', 'accountSessions', 'accountLinks', 'accountAttempts']) {
    await assert.rejects(app.connect({ token: ticket }).query(`FOR d IN ${name} RETURN d`), ({ status }) => status === 403 || status === 404)
  }

  const unused = await visitor.ask('requestReset', ada)
  const stored = JSON.stringify([
    await app.db.query('FOR d IN UNION((FOR a IN accounts RETURN a), (FOR s IN accountSessions RETURN s), (FOR l IN accountLinks RETURN l)) RETURN d'),
  ])
  for (const secret of [password, unused, first.refreshToken]) assert.ok(!stored.includes(secret))

  await visitor.call('signOut', second)
  await refuses(visitor.refresh(second), 'signed-out')
  await assert.rejects(visitor.userOf(ticket), { status: 401 })
  assert.equal(await visitor.userOf(await visitor.refresh(first)), first.user)

  await refuses(visitor.call('deleteAccount', { ...first, password: 'a guess' }), 'wrong-password')
  await visitor.call('deleteAccount', { ...first, password })
  await refuses(visitor.signIn(ada), 'wrong-password')
  await refuses(visitor.refresh(first), 'signed-out')
  await refuses(visitor.choose(unused), 'bad-link')
  assert.notEqual((await visitor.signUp(ada)).user, first.user)
})

test('the page remembers its session, renews tickets, and notices a reset', async (t) => {
  const { app, mails, visitors: [visitor] } = await setUp(t)
  const items = new Map()
  const storage = { getItem: (key) => items.get(key) ?? null, setItem: (key, text) => items.set(key, text), removeItem: (key) => items.delete(key) }
  const first = new Accounts(app.connect(), storage)
  await first.signUp(ada)
  await app.settle()
  const { user } = await first.choosePassword(linkOf(new URL(mails()[0].text.trim().split('\n').at(-1)).hash), password)

  const reloaded = new Accounts(app.connect(), storage)
  const seen = []
  reloaded.subscribe((session) => seen.push(session?.user ?? null))
  const db = app.connect({ token: reloaded.session.token, retries: 0 }) // otherwise it waits, and asks a session that has ended again
  const currentUser = async () => (await db.query('RETURN CURRENT_USER()'))[0]
  assert.equal(await currentUser(), user)

  const otherDevice = new Accounts(app.connect(), null)
  await otherDevice.signIn(ada, password)
  await otherDevice.signOut()
  assert.equal(await currentUser(), user)

  await visitor.choose(await visitor.ask('requestReset', ada), 'a new password')
  await refuses(currentUser(), 'no-token')
  assert.deepEqual(seen, [user, null])
  assert.equal(items.size, 0)

  await reloaded.signIn(ada, 'a new password')
  await reloaded.deleteAccount('a new password')
  assert.deepEqual(seen, [user, null, user, null])
})

test('replies do not reveal accounts, guesses are limited, and links and sessions expire', async (t) => {
  const { app, mails, visitors: [visitor] } = await setUp(t)
  const session = await visitor.signUp(ada)
  const outcome = (promise) => promise.catch(({ status, code, message }) => ({ status, code, message }))
  const probe = async (email) => ({
    reset: await outcome(visitor.call('requestReset', { email })),
    signUp: await outcome(visitor.call('signUp', { email })),
    guesses: (await Promise.all(Array.from({ length: 12 }, () => outcome(visitor.signIn(email, 'a guess'))))).sort((a, b) => a.status - b.status),
  })
  const replies = await probe(ada)
  assert.deepEqual(await probe('nobody@example.test'), replies)
  assert.deepEqual(replies.guesses.map(({ status }) => status), [...Array(10).fill(401), 429, 429])
  await refuses(visitor.signIn(ada), 'too-many-attempts')
  await app.settle()
  assert.deepEqual(mails().slice(1).map(({ subject }) => subject).sort(), ['Finish signing up', 'Reset your password', 'You already have an account'])

  await visitor.ask('requestReset', ada)
  const token = await visitor.ask('requestReset', ada)
  await refuses(visitor.call('requestReset', { email: ada }), 'too-many-attempts')

  await app.advance('61m')
  await refuses(visitor.choose(token), 'bad-link')
  await visitor.signIn(ada)
  await visitor.refresh(session)
  await app.advance('30d')
  await refuses(visitor.refresh(session), 'signed-out')
})

test('two locations keep one account for an address, and end access after a cut', async (t) => {
  const { app, visitors: [fra, syd] } = await setUp(t, ['fra', 'syd'])
  const links = [await fra.ask('signUp', ada), await syd.ask('signUp', ada)]
  const results = await Promise.allSettled([fra.choose(links[0]), syd.choose(links[1])])
  assert.deepEqual(results.map(({ reason }) => reason?.code ?? 'created').sort(), ['bad-link', 'created'])
  await app.settle()

  await fra.choose(await fra.ask('requestReset', ada)) // the account's home is now fra
  const token = await fra.ask('requestReset', ada)
  await app.cut('syd')
  const renewed = await fra.choose(token, 'a new password')
  await assert.rejects(syd.choose(token, 'the password of a thief'), { status: 503 })
  const stale = await syd.signIn(ada)
  const staleTicket = await syd.refresh(stale)
  assert.equal(await syd.userOf(staleTicket), renewed.user)
  await app.heal()
  await assert.rejects(syd.userOf(staleTicket), { status: 401 })
  await refuses(syd.refresh(stale), 'signed-out')
  await refuses(syd.signIn(ada), 'wrong-password')

  const last = await fra.choose(await fra.ask('requestReset', ada)) // the refused write at syd may have fetched the home after the cut
  await app.cut('syd')
  await fra.call('deleteAccount', { ...last, password })
  const late = await syd.signIn(ada)
  const lateTicket = await syd.refresh(last)
  await app.heal()
  await assert.rejects(syd.userOf(lateTicket), { status: 401 })
  await refuses(syd.refresh(late), 'signed-out')
  assert.deepEqual(await app.at('syd').query('FOR a IN accounts RETURN a'), [])
})
