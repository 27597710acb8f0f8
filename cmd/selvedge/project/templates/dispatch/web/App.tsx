import type { User } from 'oidc-client-ts'
import { useEffect, useState } from 'react'
import { cities } from '../lib/cities'
import { signIn, signOut } from './auth'
import { Board } from './Board'
import { Form } from './Form'
import { forgetTeam, joinTeam, openTeam, type Team } from './team'

export function App({ user, signInError }: { user: User | null; signInError?: Error }) {
  const [error, setError] = useState(signInError)
  const [team, setTeam] = useState<Team | null>() // undefined while it loads
  const report = (work: Promise<unknown>) => work.then(() => setError(undefined), setError)
  useEffect(() => {
    if (user) openTeam(user.profile.sub).then(setTeam, setError)
  }, [user])

  return (
    <>
      <header>
        <h1>Dispatch {team?.city}</h1>
        {user?.profile.name}
        <button onClick={() => report(user ? signOut(() => team && forgetTeam(team)) : signIn())}>{user ? 'Sign out' : 'Sign in'}</button>
      </header>
      <p role="status">{error?.message}</p>
      {!user && <p>Sign in to start a team of couriers, or to join one.</p>}
      {user && team === null && (
        <Form button="Start" send={(fields) => report(joinTeam(fields).then(() => openTeam(user.profile.sub)).then(setTeam))}>
          <label>Your name <input name="name" defaultValue={user.profile.name} maxLength={200} required /></label>
          <label>City of a new team <select name="city">{Object.keys(cities).map((city) => <option key={city}>{city}</option>)}</select></label>
          <label>Or an invitation <input name="invitation" autoComplete="off" /></label>
        </Form>
      )}
      {team && <Board team={team} report={report} />}
    </>
  )
}
