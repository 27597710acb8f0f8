// What needs edition 2.
import type { Context, Database } from './selvedge.js'
import { connect } from '@selvedge-db/client'

const db = connect('http://127.0.0.1:1')

export const titles: (string | undefined)[] = [(await db.collection('lots').get('a'))?.title, (await db.call('bid', { lot: 'a' })).title]
export const count = async <T extends object>(name: string) => db.collection<T, string>(name).count()
export const call = async <R>(name: string): Promise<R> => db.call<R, string>(name)

export function read(name: string, database: Database, { kv }: Context): (number | null | undefined)[] {
  database.insert(`archive-${name}`, {})
  return [database.get('totals', 'a')?.cents, database.get<{ n: number }, string>(name, 'a')?.n, kv.get<number, string>(name, 'a')]
}
