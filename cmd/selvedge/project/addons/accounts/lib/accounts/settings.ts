const minute = 60
const hour = 60 * minute
const day = 24 * hour

export const lifetimeSeconds = { link: hour, session: 30 * day, ticket: 15 * minute }

/** The attempts that are allowed for one address, whether or not it has an account. */
export const attemptLimits = {
  password: { count: 10, seconds: 15 * minute },
  mail: { count: 5, seconds: hour },
}

export const passwordLength = { min: 8, max: 256 }
