import type { Env } from '../selvedge'

/** sendSigned sends a request after the commit, and repeats it until it is accepted. */
export function sendSigned({ db, secrets }: Pick<Env, 'db' | 'secrets'>, url: string, secret: string, message: object) {
  const body = JSON.stringify(message)
  db.request(url, { body, headers: { 'Content-Type': 'application/json', 'X-Signature': secrets.sign(secret, body) } })
}

/** readSigned returns the body of a request, or null if its signature is wrong. */
export async function readSigned<T>({ secrets }: Env, request: Request, secret: string): Promise<T | null> {
  const body = await request.text()
  // Both sides are signed once more, so that the time of the comparison says nothing about the right signature.
  const expected = secrets.sign(secret, secrets.sign(secret, body))
  return secrets.sign(secret, request.headers.get('x-signature') ?? '') === expected ? JSON.parse(body) as T : null
}
