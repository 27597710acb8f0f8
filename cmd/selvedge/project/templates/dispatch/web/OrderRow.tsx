import type { Selvedge, Stored } from '@selvedge-db/client'
import { usePending } from '@selvedge-db/client/react'
import { type ChangeEvent, useState } from 'react'
import type { Collections, Functions } from '../selvedge-client'
import { Form } from './Form'
import { describe } from './Outbox'
import { LocalPhoto, StoredPhoto } from './Photo'

export type Order = Stored<Collections['orders']>
interface Props { db: Selvedge; order: Order; title?: string; connected: boolean; report: (work: Promise<unknown>) => Promise<void> }

// Each write here resolves once it is stored on the device. The Outbox reports those that the location refuses.
export function OrderRow({ db, order: { _key: order, _files, address, photo, quantity, state }, title, connected, report }: Props) {
  const functions = db.functions<Functions>()
  const orders = db.collection('orders')
  const pending = usePending(db).pending.filter((write) => describe(write).order === order)
  const unsentPhoto = pending.findLast(({ file }) => file)?.file?.data
  const [editing, setEditing] = useState(false)

  const deliver = (name?: string) => functions.call('deliver', { order, address, photo: name })
  function deliverWithPhoto({ target }: ChangeEvent<HTMLInputElement>) {
    const data = target.files?.[0]
    const name = `photo-${crypto.randomUUID()}` // a late upload must not replace the photo of another courier
    if (data) report(orders.file(order, name).put(data).then(() => deliver(name)))
    target.value = ''
  }
  const save = (fields: Record<string, string>) => report(orders.update(order, { address: fields.address }).then(() => setEditing(false)))
  const withdraw = () => confirm(`Withdraw the order for ${address}?`) && report(functions.call('withdrawOrder', { order }))

  return (
    <tr>
      <td>{quantity ?? '?'} × {title}</td>
      <td>
        {editing && state === 'paid'
          ? <Form button="Save" send={save}><input name="address" aria-label="New address" defaultValue={address ?? ''} maxLength={200} required autoFocus /></Form>
          : address ?? 'forgotten'}
      </td>
      <td>{state} {pending.length > 0 && <small>not sent yet</small>}</td>
      <td>
        <div className="actions">
          {unsentPhoto ? <LocalPhoto data={unsentPhoto} /> : photo && _files?.[photo]?.id && <StoredPhoto key={photo} db={db} order={order} name={photo} connected={connected} />}
          {state === 'paid' && (
            <>
              <button onClick={() => report(deliver())}>Hand over</button>
              <label>With photo <input type="file" accept="image/jpeg,image/png,image/webp" capture="environment" onChange={deliverWithPhoto} /></label>
              <button onClick={() => setEditing(!editing)}>{editing ? 'Cancel' : 'Edit'}</button>
              <button onClick={withdraw}>Withdraw</button>
            </>
          )}
        </div>
      </td>
    </tr>
  )
}
