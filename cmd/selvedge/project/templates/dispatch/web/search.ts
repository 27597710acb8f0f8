import type { Selvedge, Stored } from '@selvedge-db/client'
import { usePending } from '@selvedge-db/client/react'
import { useEffect, useState } from 'react'
import type { Collections } from '../selvedge-client'

interface Result { data?: Stored<Collections['orders']>[]; error?: Error }

const typingMillis = 150

/** useOrderSearch finds orders by their address, best first. It searches again when `version` or the queue changes. The row rules leave out other teams. */
export function useOrderSearch(db: Selvedge, text: string, version: unknown) {
  const [result, setResult] = useState<Result>({})
  const unsent = usePending(db).pending.length
  useEffect(() => {
    if (!text) return setResult({})
    const controller = new AbortController()
    const { signal } = controller
    const timer = setTimeout(async () => {
      const found = await db.collection('orders').search(text, { limit: 20, signal }).then((data) => ({ data }), (error) => ({ error }))
      if (!signal.aborted) setResult(found)
    }, typingMillis)
    return () => {
      clearTimeout(timer)
      controller.abort()
    }
  }, [db, text, version, unsent])
  return result
}
