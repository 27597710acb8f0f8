import { cities, type City } from '../lib/cities'
import type { Context, Database } from '../selvedge'

interface Membership { team: string; name: string; city: City; invitation: string }

// The identity provider knows no teams, so teamTicket exchanges its token for a ticket that names the caller's team.
export default function (_event: unknown, db: Database, { caller, tickets }: Context) {
  const { user } = caller!
  const [membership] = db.query<Membership | undefined>(`
    FOR m IN members FILTER m.user == @user
      FOR t IN teams FILTER t._key == m.team
      RETURN { team: m.team, name: m.name, city: t.city, invitation: t.invitation }`, { user })
  if (!membership) return null
  const { team, name, city, invitation } = membership
  const { ticket } = tickets.issue({ subject: user, attributes: { region: cities[city].region, team, name } })
  return { ticket, user, city, invitation }
}
