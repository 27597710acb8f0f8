// These are read-only queries that the console itself wrote for a click, and that the Query page runs immediately. Any other
// query in an address may come from an external link, so the user must start it.
const asked = new Set()

/** Marks a query that is about to be opened, so that it runs once. */
export const ask = text => { asked.add(text) }

/** Reports whether a query was marked, and clears the mark. */
export const wasAsked = text => asked.delete(text)
