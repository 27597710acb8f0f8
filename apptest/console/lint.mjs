// Checks the console's new files and the scripts of functions with eslint and with tsc --checkJs. Those that internal/lint/testdata/older.txt names were
// written before this check and stay as they are.

import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import js from '@eslint/js'
import { ESLint } from 'eslint'
import globals from 'globals'

const here = dirname(fileURLToPath(import.meta.url))
const root = join(here, '..', '..')
const older = new Set(readFileSync(join(root, 'internal/lint/testdata/older.txt'), 'utf8').split('\n'))
const newFiles = (...patterns) => execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard', ...patterns], { cwd: root, encoding: 'utf8' })
  .split('\n').filter((file) => file && !older.has(file) && !/^console\/vendor\/\w+\.js$/.test(file))
const files = newFiles('console/*.js', 'compute/globals/scripts/*.js', 'compute/quickjs/action.js', 'compute/quickjs/handler.js', 'apptest/console/*.mjs')
if (files.length === 0) throw new Error('no new file was found: has the list of older ones changed?')

const eslint = new ESLint({
  cwd: root, overrideConfigFile: true,
  overrideConfig: [js.configs.recommended, { files: ['**/*.js', '**/*.mjs'], languageOptions: { globals: { ...globals.browser, ...globals.node } } }],
})
const results = await eslint.lintFiles([...files, ...newFiles('apptest/redis/*.js')]) // those tests need no types
const found = results.flatMap((one) => one.messages.map((m) => `${relative(root, one.filePath)}:${m.line}: ${m.message} (${m.ruleId})`))

// What tsc finds in files that the new ones import is not asked for.
const options = ['--noEmit', '--strict', 'false', '--allowJs', '--checkJs', '--skipLibCheck', '--target', 'esnext', '--module', 'esnext', '--moduleResolution', 'bundler', '--lib', 'esnext,dom,dom.iterable', '--types', 'node', '--typeRoots', join(here, 'node_modules/@types'), '--pretty', 'false']
const tsc = spawnSync(process.execPath, [join(here, 'node_modules/typescript/bin/tsc'), ...options, ...files], { cwd: root, encoding: 'utf8' })
if (tsc.error) throw tsc.error
for (const line of tsc.stdout.split('\n')) if (files.some((file) => line.startsWith(`${file}(`))) found.push(line)
if (/^error /m.test(tsc.stdout)) found.push(tsc.stdout)

for (const line of found) console.error(line)
console.log(`${files.length} new files of the console, ${found.length} findings`)
process.exit(found.length > 0 ? 1 : 0)
