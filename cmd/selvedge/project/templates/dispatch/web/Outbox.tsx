import type { Selvedge } from '@selvedge-db/client'
import type { QueuedWrite } from '@selvedge-db/client/offline'
import { usePending } from '@selvedge-db/client/react'
import { LocalPhoto } from './Photo'

const titles: Record<string, string> = { placeOrder: 'New order', deliver: 'Delivery', withdrawOrder: 'Withdrawal' }

/** describe names a queued write and its order. The only plain write of this page changes an address. */
export function describe({ call, event, file, writes }: QueuedWrite): { title: string; order?: string; address?: string } {
  if (file) return { title: 'Photo', order: file.key }
  if (call) return { title: titles[call], ...event as { order?: string; address?: string } }
  const { key, document } = writes![0] as { key: string; document: { address: string } }
  return { title: 'New address', order: key, address: document.address }
}

/** Outbox counts the writes that wait on this device, and shows the refused ones until the user dismisses them. */
export function Outbox({ db, connected }: { db: Selvedge; connected: boolean }) {
  const { pending, refused, paused, dismiss } = usePending(db)
  const byOrder = Map.groupBy(refused, (write) => describe(write).order ?? write.seq) // a delivery and its photo are one report
  return (
    <>
      <p id="pending" aria-live="polite">
        {!connected && <strong>Offline. </strong>}
        {pending.length > 0 ? `Changes to send: ${pending.length}.` : 'Nothing to send.'}
        {connected && paused && ` Paused: ${paused.message}`}
      </p>
      {[...byOrder].map(([order, writes]) => (
        <div key={order} role="alert" className="refused">
          {writes.map(({ seq, file }) => file && <LocalPhoto key={seq} data={file.data} />)}
          <p>
            <strong>Not saved: {writes.map(describe).map(({ title, address }) => address ? `${title} (${address})` : title).join(', ')}.</strong>
            {' '}{writes.at(-1)!.error.message}
          </p>
          <button onClick={() => writes.forEach(({ seq }) => dismiss(seq))}>Dismiss</button>
        </div>
      ))}
    </>
  )
}
