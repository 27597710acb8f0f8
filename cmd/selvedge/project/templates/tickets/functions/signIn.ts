import type { Context, Database } from '../selvedge'

interface Account { _key: string; name: string; hash: string }

// signIn exchanges a name and a password for a ticket. With `register` it creates the account first.
export default function (event: { value?: Record<string, unknown> }, db: Database, { passwords, tickets }: Context) {
  const { name: typed, password, register } = event.value ?? {}
  const name = typeof typed === 'string' ? typed.normalize().trim().toLowerCase() : ''
  if (name === '' || name.length > 100 || typeof password !== 'string' || password.length < 8) {
    throw new FunctionError('Give a name, and a password of at least 8 characters.', { status: 400, code: 'bad-input' })
  }
  const [account] = db.query<Account | undefined>('FOR a IN accounts FILTER a.name == @name RETURN a', { name })
  const key = !register && account ? account._key : crypto.randomUUID()
  if (register) {
    createAccount(db, { _key: key, name, hash: passwords.hash(password.normalize()) })
  } else if (!passwords.verify(password.normalize(), account?.hash)) {
    throw new FunctionError('The name or the password is wrong.', { status: 401, code: 'wrong-password' })
  }
  return tickets.issue({ subject: key, roles: ['customer'], seconds: 3600 })
}

function createAccount(db: Database, account: Account) {
  try {
    db.insert('accounts', account)
  } catch (error) {
    if ((error as { code?: string }).code !== 'unique-violated') throw error
    throw new FunctionError('This name is taken.', { status: 409, code: 'name-taken' })
  }
}
