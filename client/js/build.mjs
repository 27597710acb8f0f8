// Makes dist/ from src/: one file for each entry of the package, and the types.

import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { fileURLToPath } from 'node:url'
import { gzipSync } from 'node:zlib'
import { build, transform } from 'esbuild'

const maxOfflineBytes = 14_500
const here = fileURLToPath(new URL('.', import.meta.url))
const tsc = createRequire(import.meta.url).resolve('typescript/bin/tsc')
const { version } = JSON.parse(readFileSync(`${here}package.json`, 'utf8'))

rmSync(`${here}dist`, { recursive: true, force: true })
mkdirSync(`${here}dist`)
// Minifying and formatting again drops the comments, which browsers need not load. Editors find them in the types.
const { outputFiles } = await build({
  absWorkingDir: here, entryPoints: ['src/index.ts', 'src/offline.ts', 'src/react.ts', 'src/testing.ts'], outdir: 'dist', bundle: true, format: 'esm', target: 'es2022',
  external: ['react', './index.js'], minifyWhitespace: true, write: false, logLevel: 'warning',
})

/** internalNames matches the members that the offline bundle may shorten: some of its own, and private ones that are only used through `this`. */
function internalNames() {
  const sources = readdirSync(`${here}src`).map((name) => readFileSync(`${here}src/${name}`, 'utf8')).join('')
  const code = outputFiles.map(({ text }) => text).join('')
  const names = [...sources.matchAll(/\bprivate (?:readonly |async |get )*(\w+)/g)].map(([, name]) => name)
  const isShared = (name) => new RegExp(`(?<!\\bthis|\\.\\.)\\.${name}\\b|[{,]${name}[:,}=]`).test(code)
  const own = 'journal|sender|listeners|locked|between|starved|retryNow|forgetMissing|drained|refresh|notify|absorb|prepare|doubt|refusals|store|undo|saved|forget|' +
    'closed|cache|record|settle|writers|append|versions|isCacheFor|shownAt|predictions|changed|save|files|state|documents|covered|control|filters|' +
    'order|limit|items|stored|update|bind|shown|tokens|unsaved|early|enqueue|outdated|index|connected|core|plan|wake|end'
  return new RegExp(`^(${own}|${names.filter((name) => !isShared(name)).join('|')})$`)
}

for (const { path, text } of outputFiles) {
  const minify = path.endsWith('offline.js') // with the hooks in index.js, it must stay within 15 kB
  writeFileSync(path, (await transform(text, { ...minify && { minify, format: 'esm', mangleProps: internalNames() }, banner: `// @selvedge-db/client ${version}, Apache-2.0` })).code)
}
const offlineBytes = gzipSync(readFileSync(`${here}dist/offline.js`)).length
if (offlineBytes > maxOfflineBytes) throw new Error(`dist/offline.js has ${offlineBytes} bytes when compressed: at most ${maxOfflineBytes}`)
execFileSync(process.execPath, [tsc, '--declaration', '--emitDeclarationOnly', '--outDir', 'dist'], { cwd: here, stdio: 'inherit' })
copyFileSync(`${here}../../LICENSE`, `${here}LICENSE`)
