// The test kit, as a user runs it: `npm test` in new projects, and the tests in the folder kit.

import assert from 'node:assert/strict'
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join, resolve } from 'node:path'
import { test } from 'node:test'
import { editFile, initProject } from '../../../apptest/console/projects.mjs'
import { apiKey, binary, client, guide, mesh } from './surroundings.mjs'

const folder = mkdtempSync(join(tmpdir(), 'selvedge-kit-'))
process.on('exit', () => rmSync(folder, { recursive: true, force: true }))
mkdirSync(join(folder, 'bin'))
symlinkSync(resolve(binary), join(folder, 'bin/selvedge'))
// With NODE_TEST_CONTEXT the inner runner would take itself for a file of this one.
const env = { ...process.env, PATH: join(folder, 'bin') + delimiter + process.env.PATH, NODE_TEST_CONTEXT: undefined, SELVEDGE_BINARY: undefined }

function run(cwd, program, ...args) {
  const { status, stdout, stderr } = spawnSync(program, args, { cwd, env, encoding: 'utf8' })
  return { status, output: stdout + stderr }
}

function assertPasses({ status, output }) {
  assert.equal(status, 0, output)
  assert.match(output, /pass [1-9]/)
}

test('npm test passes in a new project, also with the examples of the manual, and fails after a mistake', () => {
  const project = join(folder, 'notes')
  assert.doesNotMatch(execFileSync(binary, ['init', project], { encoding: 'utf8' }), /npm install/)
  for (const { kind, text } of guide('apps/testing.md')) {
    if (kind === 'yaml') editFile(join(project, 'selvedge.yaml'), '\nfunctions:\n', `\n${text}`)
    else appendFileSync(join(project, kind === 'ts' ? 'test/app.test.ts' : 'functions/remind.js'), text)
  }
  assertPasses(run(project, 'npm', 'test'))
  assert.notDeepEqual(readdirSync(join(project, '.selvedge/engine')), [], 'the next run has the compiled engine')
  editFile(join(project, 'functions/addNote.ts'), 'shared: event.shared === true', 'shared: true')
  const { status, output } = run(project, 'selvedge', 'test', '--', '--test-name-pattern=a guest sees')
  assert.equal(status, 1)
  assert.match(output, /test\/notes\.test\.ts:\d+/)
  assert.deepEqual(readdirSync(join(project, '.selvedge')).filter((name) => name.startsWith('test-')), [])
})

for (const template of ['auction', 'tickets', 'react', 'dispatch']) {
  test(`npm test passes in the template ${template}`, () => {
    const project = join(folder, template)
    if (['auction', 'tickets'].includes(template)) execFileSync(binary, ['init', project, '--template', template])
    else initProject(project, template)
    assertPasses(run(project, 'npm', 'test'))
  })
}

test('the controls of the kit', () => {
  cpSync(join(client, 'test/kit'), join(folder, 'kit [1]'), { recursive: true })
  assertPasses(run(folder, 'env', 'GREETING=servus', 'selvedge', 'test', 'kit [1]'))
})

test('the published kit ends its server when the test is killed', async () => {
  const script = join(folder, 'killed.mjs')
  writeFileSync(script, `import { start } from ${JSON.stringify(join(client, 'dist/testing.js'))}
    await start({ after() {} }, { project: ${JSON.stringify(join(client, 'test/kit'))} })
    process.kill(process.pid, 'SIGKILL')`)
  const child = spawn(process.execPath, [script], { env })
  child.stderr.resume()
  child.stdout.resume()
  assert.deepEqual(await once(child, 'close'), [null, 'SIGKILL']) // the server shares stderr, so this waits for its end too
})

test('a normal server has no controls', async (t) => {
  const { places: [fra], close } = await mesh()
  t.after(close)
  for (const name of ['now', 'settle', 'advance', 'cut', 'heal']) {
    const response = await fetch(`${fra.url}/_dev/test/${name}`, { method: 'POST', headers: { Authorization: `apikey ${apiKey}` }, body: '{}' })
    assert.equal(response.status, 404, name)
  }
  assert.match(run(folder, 'selvedge', 'serve', '--test').output, /unknown flag/)
})
