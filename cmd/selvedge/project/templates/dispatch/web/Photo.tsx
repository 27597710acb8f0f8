import type { Selvedge } from '@selvedge-db/client'
import { useEffect, useState } from 'react'

const minRenewalMillis = 30_000

function Thumbnail({ url, download }: { url?: string; download?: string }) {
  return url ? <a href={url} download={download} target="_blank"><img src={url} alt="Photo of the delivery" /></a> : <small>with a photo</small>
}

/** StoredPhoto shows the photo of an order through an expiring link, because an image cannot send the ticket. */
export function StoredPhoto({ db, order, name, connected }: { db: Selvedge; order: string; name: string; connected: boolean }) {
  const [link, setLink] = useState<{ url?: string; expiresAt: number }>()
  useEffect(() => {
    if (!connected) return
    const renew = () => db.collection('orders').file(order, name).link().then(setLink, () => setLink({ expiresAt: 0 }))
    const timer = setTimeout(renew, link ? Math.max(minRenewalMillis, link.expiresAt * 1000 - Date.now()) : 0)
    return () => clearTimeout(timer)
  }, [db, order, name, connected, link])
  return <Thumbnail url={link?.url} />
}

/** LocalPhoto shows a photo that only this device has. */
export function LocalPhoto({ data }: { data: Blob }) {
  const [url, setUrl] = useState<string>()
  useEffect(() => {
    // A blob: URL has the origin of this page, so it must not get the type of an SVG or a page. Browsers detect the real format of an image.
    const created = URL.createObjectURL(new Blob([data], { type: 'image/jpeg' }))
    setUrl(created)
    return () => URL.revokeObjectURL(created)
  }, [data])
  return <Thumbnail url={url} download="photo" />
}
