import { type Accounts, linkOf } from './accounts'
import { clone, find, onSubmit } from './page'

// showAccountForm shows the form that the address names, and returns false if it names none.
export function showAccountForm(accounts: Accounts, name: string): boolean {
  const link = linkOf(location.hash)
  const home = () => location.replace('#')
  const mailed = () => 'Open the link that we have mailed to you. On your own machine, selvedge dev prints it.'
  const forms = new Map<string, (fields: Record<string, string>) => Promise<string | void>>([
    ['sign-in', ({ email, password }) => accounts.signIn(email, password).then(home)],
    ['sign-up', ({ email }) => accounts.signUp(email).then(mailed)],
    ['forgot', ({ email }) => accounts.requestReset(email).then(mailed)],
    ['password', ({ password }) => accounts.choosePassword(link!, password).then(home)],
    ['delete', ({ password }) => accounts.deleteAccount(password).then(home)],
  ])
  const id = link ? 'password' : name
  const send = forms.get(id)
  if (!send) return false
  const form = clone(`${id}-form`) as HTMLFormElement
  onSubmit(form, send)
  find('main').replaceChildren(form)
  return true
}
