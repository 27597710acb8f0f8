import type { Context } from '../../selvedge'

export interface Mail { to: string; subject: string; text: string; link: string }

/** sendMail posts a mail to the provider. Change the request if yours expects another. */
export async function sendMail({ secrets }: Context, { to, subject, text, link }: Mail) {
  const url = secrets.get('mail-url')
  if (url === 'dev:log') {
    // Anybody who reads the link can take the account, so it is logged only for a site on the developer's machine.
    if (!/^((.+\.)?localhost|127\.0\.0\.1|\[::1\])$/.test(new URL(link).hostname)) {
      throw new Error('mail is only logged for a site on localhost; set the secret mail-url to the address of your mail provider')
    }
    console.log(`mail to ${to}: ${subject}: ${link}`)
    return
  }
  const response = await fetch(url, {
    method: 'POST',
    headers: { authorization: `Bearer ${secrets.get('mail-key')}`, 'content-type': 'application/json' },
    body: JSON.stringify({ from: secrets.get('mail-from'), to, subject, text: `${text}\n\n${link}\n` }),
    redirect: 'error',
  })
  await response.body?.cancel() // it may quote the link, so it stays out of the error
  if (!response.ok) throw new Error(`the mail provider answered with status ${response.status}; check the secrets mail-url, mail-key and mail-from`)
}
