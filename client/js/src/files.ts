import { type Call, type Core, newKey, path } from './core.js'
import { refusal, SelvedgeError, transient, unreachable } from './errors.js'

const pieceSize = 3 << 20 // a multiple of the server's chunks
const binary = 'application/octet-stream'

/** FileDescriptor is what a document says about a file, in `_files[name]`. */
export interface FileDescriptor {
  id: string
  size: number
  type: string
  /** The hash of the content, in hexadecimal. */
  sha256: string
}

/** StoredFile is the result of an upload. `_rev` is the new revision of the document. A queued upload has no `id`, `sha256` and `_rev` yet. */
export type StoredFile = FileDescriptor & { name: string, _key: string, _rev: string }

/** FileData is the content of a file. A `File`, or the result of Node's `fs.openAsBlob`, is read from the disk piece by piece. */
export type FileData = Blob | ArrayBuffer | ArrayBufferView | string

/** FileOptions is the property `files` of a collection. */
export interface FileOptions {
  /** The size of the largest file, in bytes. */
  maxSize?: number
  /** The media types that files may have, such as `image/*`. */
  types?: string[]
  /** What anybody may download without a credential, whatever the roles say. */
  public?: {
    sizes?: Record<string, { width?: number, height?: number, fit?: 'contain' | 'cover' }>
    /** Publish the files as they were uploaded, with metadata such as a photo's position. */
    originals?: boolean
    /** The names of the public files, which may end in `*`; all by default. */
    names?: string[]
    /** The seconds for which browsers and CDNs may keep a reply. */
    maxAge?: number
  }
}

export interface TransferOptions {
  /** Gets the bytes transferred so far, and those of the whole transfer. */
  onProgress?: (done: number, total: number) => void
  signal?: AbortSignal
}

export interface PutOptions extends TransferOptions {
  /** The media type: by default that of the Blob. */
  type?: string
  /** Names the upload. A later call with the same name continues it, and must have the same content. */
  upload?: string
}

export interface GetOptions extends TransferOptions {
  /** The bytes from `start` up to `end`, which is excluded. */
  range?: { start: number, end?: number }
}

/** A `blob:` URL has the origin of the page that made it, so a Blob keeps only a type that cannot run scripts. */
const inertType = (type: string): string =>
  /^((image|audio|video)\/[\w.-]+|text\/(plain|csv)|application\/(json|pdf))(;[^,]*)?$/i.test(type) ? type : binary

/** A string is stored as UTF-8, and a browser would guess another charset. */
const withCharset = (type: string): string => (/^\s*text\/(?!.*;\s*charset=)/i.test(type) ? `${type.replace(/;\s*$/, '')}; charset=utf-8` : type)

/** checkReadable tells a `File` that has changed on the disk from a broken connection, which fetch does not. */
async function checkReadable(blob: Blob): Promise<void> {
  await blob.slice(0, 1).arrayBuffer().catch(() => {
    throw refusal(409, { errorNum: 30223, errorCode: 'file-changed', message: 'the source of the upload was changed or removed: put the file again' })
  })
}

/** DocumentFile is a file of a document. Its transfers continue after a broken connection. */
export class DocumentFile {
  private readonly path: string

  /** @internal */
  constructor(private readonly core: Core, readonly collectionName: string, readonly key: string, readonly name: string) {
    this.path = path('files', collectionName, key, name)
  }

  /** put creates or replaces the file. The document must exist. */
  async put(data: FileData, options: PutOptions = {}): Promise<StoredFile> {
    if (!(data instanceof Blob || typeof data === 'string' || data instanceof ArrayBuffer || ArrayBuffer.isView(data))) {
      throw new TypeError('the content of a file must be a Blob, bytes or a string')
    }
    const type = typeof data === 'string' ? withCharset(options.type || 'text/plain') : options.type || (data as Partial<Blob>).type || binary
    const blob = new Blob([data as BlobPart], { type })
    const { core, collectionName: collection, key, name } = this
    if (!core.settings.offline?.queues(core)) return this.upload(blob, { ...options, type }, true)
    if (!blob.type) throw new TypeError('the media type of a file must be in ASCII') // Blob has dropped it
    await core.settings.offline.upload(core, { collection, key, name, data: blob }, options.signal)
    options.onProgress?.(blob.size, blob.size)
    return { name, id: '', size: blob.size, type, sha256: '', _key: key, _rev: '' }
  }

  /** @internal upload sends a file in pieces. Without `attach` the document stays as it is, and the result has no `_rev`. */
  async upload(blob: Blob, { type = binary, upload: resumed, onProgress, signal }: PutOptions, attach: boolean): Promise<StoredFile> {
    const { core, path } = this
    const { size } = blob
    const upload = size > 0 ? resumed ?? newKey() : undefined // no range describes an empty file
    const kept = async (): Promise<number> => (await core.call<{ offset: number }>({ method: 'GET', path, query: { upload }, signal })).offset
    const key = newKey()
    let offset = upload && resumed ? await kept() : 0
    for (let setbacks = 0; ;) {
      onProgress?.(offset, size)
      await checkReadable(blob)
      const end = Math.min(offset + pieceSize, size)
      const call: Call = {
        method: 'PUT', path, query: { upload, attach: attach && undefined }, bytes: blob.slice(offset, end), signal,
        headers: { 'Content-Type': type, ...(upload && { 'Content-Range': `bytes ${offset}-${end - 1}/${size}` }) },
        ...(attach && end === size ? { repeat: 'keyed', key } : { repeat: 'safe' }), // only the last piece changes the document
      }
      const reply = await core.call<StoredFile | { offset: number }>(call).catch(async (error: unknown) => {
        // A part of the piece may have arrived. After a failover, the new location has none of the earlier pieces.
        if (!upload || !(error instanceof SelvedgeError) || !(error.code === 'upload-offset' || transient(error))) throw error
        const now = await kept().catch(() => offset)
        if (now === offset) throw error
        return { offset: now }
      })
      if ('id' in reply) {
        onProgress?.(size, size)
        return reply
      }
      if (reply.offset <= offset && setbacks++ > core.settings.retries) throw unreachable(call.at!, new Error('the upload makes no progress'))
      offset = reply.offset
    }
  }

  /** get reads the file into memory. The Blob of a type that could run scripts, such as HTML or SVG, has the type `application/octet-stream`. */
  async get(options: GetOptions = {}): Promise<Blob> {
    const response = await this.open(options)
    const reader = this.resumable(response, options).getReader()
    const parts: BlobPart[] = []
    for (let part; !(part = await reader.read()).done;) parts.push(part.value as BlobPart)
    return new Blob(parts, { type: inertType(response.headers.get('Content-Type') ?? '') })
  }

  /** stream reads the file as fast as its consumer does. */
  async stream(options: GetOptions = {}): Promise<ReadableStream<Uint8Array>> {
    return this.resumable(await this.open(options), options)
  }

  /** info returns undefined if there is no such file or document. */
  async info({ signal }: { signal?: AbortSignal } = {}): Promise<FileDescriptor | undefined> {
    const call: Call = { method: 'GET', path: path('document', this.collectionName, this.key), signal }
    try {
      const file = (await this.core.call<{ _files?: Record<string, FileDescriptor | null> | null }>(call))._files?.[this.name]
      return file?.sha256 === undefined ? undefined : file
    } catch (error) {
      if (error instanceof SelvedgeError && error.number === 1202) return undefined
      throw error
    }
  }

  async remove({ signal }: { signal?: AbortSignal } = {}): Promise<void> {
    await this.core.call({ method: 'DELETE', path: this.path, repeat: 'keyed', signal })
  }

  /** link returns an address that needs no credential until `expiresAt`, in Unix seconds. It suits an `<img>`. */
  async link({ seconds, signal }: { seconds?: number, signal?: AbortSignal } = {}): Promise<{ url: string, expiresAt: number }> {
    const call: Call = { method: 'POST', path: `${this.path}/link`, body: { seconds }, repeat: 'read', signal }
    const { url, expiresAt } = await this.core.call<{ url: string, expiresAt: number }>(call)
    return { url: call.at! + url, expiresAt }
  }

  /**
   * publicUrl returns the address of a file whose collection declares `files.public`. It makes no request. `size` names a declared size
   * of an image. With `version`, the `id` in the file's descriptor, the address changes when the file is replaced, so caches keep it longer.
   */
  publicUrl(options: { size?: string, version?: string } = {}): string {
    const { core } = this, { size, version, ...others } = options
    // With a misspelt size, this would be the address of the original.
    if (Object.keys(others).length > 0) throw new TypeError('publicUrl takes an object with size and version, as in publicUrl({ size: "thumb" })')
    const address = path('public', this.collectionName, this.key, this.name, ...size === undefined ? [] : [size])
    return core.url(core.settings.bound ?? core.locations.current, { path: address, query: { version: version || undefined } })
  }

  /** open requests the range without its first `skip` bytes. */
  private open({ range, signal }: GetOptions, skip = 0): Promise<Response> {
    const { start = 0, end } = range ?? {}
    if (!Number.isSafeInteger(start) || start < 0 || (end !== undefined && !(Number.isSafeInteger(end) && end > start))) {
      throw new RangeError('a range needs integers with 0 <= start < end')
    }
    const headers: Record<string, string> = start + skip || end ? { Range: `bytes=${start + skip}-${end ? end - 1 : ''}` } : {}
    return this.core.call({ method: 'GET', path: this.path, headers, signal, long: true }, (response) => Promise.resolve(response))
  }

  /** resumable returns the body of a reply, and requests the rest whenever the connection breaks. */
  private resumable(first: Response, options: GetOptions): ReadableStream<Uint8Array> {
    const total = Number(first.headers.get('Content-Length'))
    let reader = first.body!.getReader()
    let received = 0
    let cancelled = false
    const read = async (failures: number): Promise<Uint8Array | undefined> => {
      try {
        return (await reader.read()).value
      } catch (cause) {
        options.signal?.throwIfAborted()
        if (total > 0 && received === total) return undefined
        if (failures >= this.core.settings.retries) throw Object.assign(unreachable(first.url, cause), { inDoubt: false })
      }
      const rest = await this.open(options, received)
      reader = rest.body!.getReader()
      if (!cancelled && rest.headers.get('ETag') === first.headers.get('ETag') && (rest.status === 206 || received === 0)) return read(failures + 1)
      await reader.cancel()
      throw refusal(412, { errorNum: 30223, errorCode: 'file-changed', message: `the file ${this.name} was replaced during the download; read it again` })
    }
    return new ReadableStream({
      async pull(controller) {
        const part = await read(0)
        if (!part) {
          controller.close()
          return
        }
        controller.enqueue(part)
        received += part.length
        options.onProgress?.(received, total)
      },
      cancel(reason) {
        cancelled = true
        return reader.cancel(reason)
      },
    })
  }
}
