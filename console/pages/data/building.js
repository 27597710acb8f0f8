// A materialized query while its rows are being built. Until the first build ends, the location refuses to count or read them.

import { segment } from '../../app/api.js'

/** @typedef {{upkeep?: {complete: boolean, progress?: number, error?: string}}} Info */

const pollMs = 1000

/** What stands in the place of the count, or '' if the rows are complete. @param {Info} info */
export function buildState({ upkeep }) {
  if (!upkeep || upkeep.complete) return ''
  return upkeep.error ? 'not built: see Settings' : `being built, ${Math.floor(upkeep.progress ?? 0)} %`
}

/** Whether a read was refused for a build that is still making progress. @param {{status?: number, message: string}} error @param {Info} info */
export const awaitsBuild = (error, info) => error.status === 503 && error.message.includes('being built') && !info.upkeep?.error

/** Keeps the state of a build up to date until it ends, and then counts the rows. @param {any} host @param {() => void} changed */
export async function followBuild(host, changed) {
  for (let building = buildState(host.info) !== ''; building;) {
    await new Promise((resolve) => setTimeout(resolve, pollMs))
    if (host.signal.aborted || !host.info) return
    try {
      const { upkeep } = await host.api.call('GET', `/collection/${segment(host.name)}`, { signal: host.signal })
      if (!host.info) return
      host.info.upkeep = upkeep
      building = buildState(host.info) !== ''
      changed()
      if (!building) await host.store.count(host.name, host.signal)
    } catch (error) {
      if (host.lost(error)) return
    }
  }
}
