// The files of a document: previews, uploads, downloads and removal.
// No content becomes a blob: URL, which would have the console's origin, so that an uploaded page or SVG could run in it.
import { segment } from '../../app/api.js'
import { h, replace } from '../../app/dom.js'
import { bytes, visible } from '../../app/text.js'
import { hold } from '../../app/unload.js'
import { descriptors } from './descriptors.js'
import { aborted, button, problem, scope } from './parts.js'
import { reach } from './placement.js'
import { member } from './scan.js'

/** @typedef {import('./descriptors.js').Descriptor} Descriptor */

const MAX_IMAGE = 16 << 20 // bytes of the largest image with a preview
const MAX_TEXT = 16 << 10 // bytes of a text that its preview shows
const OPEN_PREVIEWS = 3 // the others load when the user opens them

export class FilesCard {
  /** @param {any} host @param {string} key @param {AbortSignal} signal @param {() => Promise<void>} changed follows each write */
  constructor(host, key, signal, changed) {
    this.host = host
    this.key = key
    this.signal = signal
    this.changed = changed
    /** @type {Map<string, {id: string, node: HTMLElement}>} */
    this.rows = new Map()
    this.list = h('div', { class: 'col' })
    this.uploads = h('div', { class: 'col' })
    this.errors = h('div', { class: 'col' })
    const picker = h('input', { type: 'file', multiple: true, hidden: true, data: { testid: 'data-files-input' }, onchange: () => {
      this.uploadAll([...picker.files])
      picker.value = ''
    } })
    this.node = h('section', { class: 'card col data-files', data: { testid: 'data-files' } },
      h('div', { class: 'row' }, h('h3', { class: 'grow' }, 'Files'), button('data-files-upload', 'Upload', () => picker.click()), picker),
      this.uploads, this.errors, this.list)
  }

  /** Lists the files of a document. Unchanged ones keep their previews and the focus. @param {string} text */
  show(text) {
    const before = this.rows
    this.rows = new Map(descriptors(member(text, '_files')).map(([name, file], i) =>
      [name, before.get(name)?.id === file.id ? before.get(name) : { id: file.id, node: this.row(name, file, i < OPEN_PREVIEWS) }]))
    const nodes = [...this.rows.values()].map(row => row.node)
    if (nodes.length !== before.size || nodes.some(node => !node.parentNode)) replace(this.list, nodes)
  }

  /** @param {string} name */
  path(name) { return `/files/${segment(this.host.name)}/${segment(this.key)}/${segment(name)}` }

  /** @param {Error} error */
  report(error) {
    if (!aborted(error) && !this.host.lost(error)) this.errors.append(problem(error))
  }

  /** @param {string} name @param {Descriptor} file @param {boolean} open */
  row(name, file, open) {
    const action = (id, label, run) => button(`data-file-${id}`, label, () => {
      replace(this.errors)
      run().catch(error => this.report(error))
    }, { aria: { label: `${label} ${visible(name)}` } })
    return h('div', { class: 'col data-attachment', data: { testid: 'data-file' } },
      h('div', null, h('strong', null, visible(name)), h('div', { class: 'muted' }, `${bytes(file.size)}, ${visible(file.type)}`)),
      this.preview(name, file, open),
      h('div', { class: 'row' }, action('download', 'Download', () => this.download(name)), action('remove', 'Remove', () => this.remove(name, file))))
  }

  /** @param {string} name @param {Descriptor} file @param {boolean} open */
  preview(name, { type, size }, open) {
    const image = /^image\//i.test(type)
    if (size === 0 || (image ? size > MAX_IMAGE : !/^text\/|[/+](json|xml|yaml|x-ndjson|javascript)(;|$)/i.test(type))) return null
    const place = h('div')
    const load = async () => {
      replace(place, h('p', { class: 'muted' }, 'Loading'))
      try {
        const partial = !image && size > MAX_TEXT
        const response = await this.host.api.response('GET', this.path(name), { signal: this.signal, headers: partial ? { Range: `bytes=0-${MAX_TEXT - 1}` } : {} })
        const blob = await response.blob()
        replace(place, image ? await imageView(blob, name) : await textView(blob, name, partial))
      } catch (error) {
        if (!aborted(error)) replace(place, problem(error, load))
      }
    }
    return h('details', { open, ontoggle: () => place.firstChild || load() }, h('summary', null, 'Preview'), place)
  }

  /** @param {File[]} files */
  async uploadAll(files) {
    replace(this.errors)
    for (const file of files) {
      if (!this.signal.aborted) await this.upload(file).catch(error => this.report(error))
    }
  }

  /** @param {File} file */
  async upload(file) {
    const { api, context } = this.host
    const name = visible(file.name)
    const exists = this.rows.has(file.name)
    if (exists && !await context.confirm({ title: `Replace ${name}`, danger: true, action: 'Replace', body: 'The document has a file with this name. You cannot undo this.' })) return
    const life = scope(this.signal)
    const bar = h('progress', { max: String(file.size || 1), value: '0', aria: { label: `Upload of ${name}` } })
    const line = h('div', null, h('div', { class: 'row' }, h('span', { class: 'grow' }, name), button('data-files-cancel', 'Cancel', life.close, { kind: 'quiet' })), bar)
    this.uploads.append(line)
    hold(line)
    try {
      const headers = { 'Content-Type': file.type || 'application/octet-stream', ...(!exists && { 'If-None-Match': '*' }) }
      await api.call('PUT', this.path(file.name), { body: file, headers, timeout: 0, signal: life.signal, onUpload: sent => { bar.value = sent } })
    } catch (error) {
      if (this.signal.aborted) context.toast('bad', `The upload of ${name} stopped because you left the document.`)
      throw error
    } finally {
      hold(line, false)
      line.remove()
      life.close()
    }
    context.announce(`${name} is uploaded`)
    await this.changed()
  }

  /** With a link, the browser streams the file to the disk. @param {string} name */
  async download(name) {
    const { api } = this.host
    const { url } = await api.call('POST', `${this.path(name)}/link`, { body: {}, signal: this.signal })
    const address = new URL(url, api.origin || location.origin)
    address.searchParams.set('download', 'true')
    h('a', { href: address.href, download: name }).click()
  }

  /** @param {string} name @param {Descriptor} file */
  async remove(name, { sha256 }) {
    const { api, context } = this.host
    if (!await context.confirm({ title: `Remove ${visible(name)}`, danger: true, action: 'Remove', body: `Removes the file ${reach(context)}. You cannot undo this.` })) return
    await api.call('DELETE', this.path(name), { headers: { 'If-Match': `"${sha256}"` }, signal: this.signal })
    await this.changed()
  }
}

/** An image runs no scripts, and its data: URL has an opaque origin if the user opens it in a tab. @param {Blob} blob @param {string} name */
async function imageView(blob, name) {
  const src = await new Promise((resolve, reject) => {
    const reader = Object.assign(new FileReader(), { onload: () => resolve(reader.result), onerror: () => reject(reader.error) })
    reader.readAsDataURL(blob)
  })
  return h('img', { src, alt: `Preview of ${visible(name)}`, onerror: event => event.target.replaceWith(h('p', { class: 'muted' }, 'The browser cannot show this image.')) })
}

/** @param {Blob} blob @param {string} name @param {boolean} partial whether it is only the beginning, which may end within a character */
async function textView(blob, name, partial) {
  const text = new TextDecoder().decode(await blob.arrayBuffer(), { stream: partial })
  return [h('pre', { tabindex: '0', role: 'group', aria: { label: `Preview of ${visible(name)}` } }, text), partial && h('small', { class: 'muted' }, `The first ${bytes(MAX_TEXT)}`)]
}
