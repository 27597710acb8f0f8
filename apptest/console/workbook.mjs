// Builds small Excel workbooks for tests.

import { gzipSync } from 'node:zlib'

const u16 = (...numbers) => Buffer.from(Uint16Array.from(numbers).buffer)
const u32 = (...numbers) => Buffer.from(Uint32Array.from(numbers).buffer)

/** An uncompressed archive. @param {Record<string, string>} files ASCII texts by name */
export function zip(files) {
  let body = Buffer.alloc(0)
  let directory = Buffer.alloc(0)
  for (const [name, text] of Object.entries(files)) {
    const checksum = gzipSync(text).subarray(-8, -4) // gzip has the same CRC-32
    const header = Buffer.concat([u16(20, 0, 0, 0, 0), checksum, u32(text.length, text.length), u16(name.length, 0)])
    directory = Buffer.concat([directory, u32(0x02014b50), u16(20), header, u16(0, 0, 0), u32(0, body.length), Buffer.from(name)])
    body = Buffer.concat([body, u32(0x04034b50), header, Buffer.from(name + text)])
  }
  const count = Object.keys(files).length
  return Buffer.concat([body, directory, u32(0x06054b50), u16(0, 0, count, count), u32(directory.length, body.length), u16(0)])
}

/** @param {Record<string, (string | number)[][]>} sheets the rows of each sheet */
export function workbook(sheets) {
  const names = Object.keys(sheets)
  const links = (type, targets) => `<Relationships>${targets.map((to) => `<Relationship Id="${to}" Type="${type}" Target="/xl/${to}.xml"/>`).join('')}</Relationships>`
  const cell = (value) => (typeof value === 'number' ? `<c><v>${value}</v></c>` : `<c t="inlineStr"><is><t>${value}</t></is></c>`)
  const sheet = (rows) => `<worksheet><sheetData>${rows.map((row) => `<row>${row.map(cell).join('')}</row>`).join('')}</sheetData></worksheet>`
  return zip({
    '_rels/.rels': links('officeDocument', ['workbook']),
    'xl/_rels/workbook.xml.rels': links('worksheet', names),
    'xl/workbook.xml': `<workbook><sheets>${names.map((name) => `<sheet name="${name}" id="${name}"/>`).join('')}</sheets></workbook>`,
    ...Object.fromEntries(names.map((name) => [`xl/${name}.xml`, sheet(sheets[name])])),
  })
}
