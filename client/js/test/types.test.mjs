// What `selvedge types` generates, checked by tsc. The project marks each mistake that must not compile.

import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { editFile, initProject } from '../../../apptest/console/projects.mjs'
import { binary, client } from './surroundings.mjs'

test('generated types accept the templates and a project, and refuse its mistakes', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'selvedge-types-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const run = (program, ...args) => execFileSync(program, args, { cwd: folder, stdio: ['ignore', 'inherit', 'inherit'] })
  cpSync(join(client, '../../cmd/selvedge/typegen/testdata/shop'), join(folder, 'shop'), { recursive: true })
  run(binary, 'types', 'shop')
  const compilerOptions = { noEmit: true, strict: true, allowJs: true, skipDefaultLibCheck: true, module: 'nodenext', target: 'es2023', lib: ['es2023', 'dom'] }
  writeFileSync(join(folder, 'shop/tsconfig.json'), JSON.stringify({ compilerOptions, files: ['client.ts'] }))
  for (const template of ['auction', 'default', 'tickets']) run(binary, 'init', template, '--template', template)
  run(process.execPath, join(client, 'node_modules/typescript/bin/tsc'), '--build', 'shop', 'auction', 'default', 'tickets')
  for (const template of ['dispatch', 'react']) {
    initProject(join(folder, template), template)
    run(process.execPath, join(template, 'node_modules/typescript/bin/tsc'), '--project', template)
  }
})

test('edition 2 refuses every planted mistake, and edition 1 only those that 0.4.0 refused', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'selvedge-types-'))
  t.after(() => rmSync(folder, { recursive: true }))
  cpSync(join(client, '../../cmd/selvedge/typegen/testdata/mistakes'), folder, { recursive: true })
  cpSync(join(client, '../../cmd/selvedge/project/templates/default/tsconfig.json'), join(folder, 'tsconfig.json'))
  symlinkSync(join(client, 'node_modules'), join(folder, 'node_modules'))
  const planted = new Map(['functions/bid.ts', 'web/app.ts'].flatMap((file) => readFileSync(join(folder, file), 'utf8').split('\n')
    .map((line, i) => [`${file}(${i + 1}`, line.split('// mistake: ')[1]]).filter(([, kind]) => kind)))
  // An error in a line without a mistake is listed with its text.
  const refused = () => {
    execFileSync(binary, ['types', folder])
    const { stdout } = spawnSync(process.execPath, [join(client, 'node_modules/typescript/bin/tsc'), '--pretty', 'false'], { cwd: folder, encoding: 'utf8' })
    return new Set(stdout.match(/^\S.*/gm)?.map((error) => planted.get(error.split(',')[0]) ?? error))
  }
  editFile(join(folder, 'tsconfig.json'), '"web"', '"web", "edition2.ts"')
  assert.deepEqual(refused(), new Set(planted.values()))

  rmSync(join(folder, 'edition2.ts'))
  editFile(join(folder, 'selvedge.yaml'), 'edition: 2', 'edition: 1')
  assert.deepEqual(refused(), new Set(['collection', 'type of a field', 'missing field', 'function of functions()']))
})
