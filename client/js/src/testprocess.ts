// The process `selvedge dev --test`, which runs the planet of one test at a time. internal/devtest is the other end.

/** What the process says about a new planet. */
export interface Started { locations: { name: string, url: string }[], apiKey: string, fabric: string }

/** An outgoing request and its answer, with their bodies in base64. */
export interface WireRequest { id: number, location: string, method: string, url: string, headers: Record<string, string[]>, body: string | null }
export interface WireAnswer { status?: number, headers?: [string, string][], body?: string, error?: string }

interface Line { request?: WireRequest, started?: Started, error?: string }

// The parts of Node that are used here. A project needs no package for their types.
interface Handle {
  ref(): void
  unref(): void
  on(event: 'error', listener: (error: Error) => void): void
}
interface Child extends Omit<Handle, 'on'> {
  stdin: Handle & { write(text: string): void }
  stdout: Handle & { setEncoding(encoding: 'utf8'): { on(event: 'data', listener: (text: string) => void): void } }
  on(event: 'error' | 'close', listener: (cause: Error | number | null) => void): void
}
interface ChildProcesses { spawn(program: string, args: string[], options: { stdio: string[] }): Child }

const childProcesses = 'node:child_process'
const idle = new Set<TestProcess>()

/** TestProcess ends when its input does, so it never outlives the tests. Between tests it does not keep Node running. */
export class TestProcess {
  onRequest: ((request: WireRequest) => Promise<WireAnswer>) | undefined
  private waiting: { resolve: (line: Line) => void, reject: (error: Error) => void } | undefined
  private failure: Error | undefined
  private partial = ''

  /** acquire returns a process that no other test uses. */
  static async acquire(project: string): Promise<TestProcess> {
    for (const process of idle) {
      if (process.project === project && idle.delete(process)) return process
    }
    const program = (globalThis as { process?: { env: Record<string, string | undefined> } }).process?.env.SELVEDGE_BINARY ?? 'selvedge'
    const node = await import(/* @vite-ignore */ childProcesses) as ChildProcesses
    return new TestProcess(project, program, node.spawn(program, ['dev', '--test', `--app=${project}`], { stdio: ['pipe', 'pipe', 'inherit'] }))
  }

  private constructor(readonly project: string, program: string, private readonly child: Child) {
    child.on('error', (cause) => { this.fail(`cannot run ${program}: put selvedge into the PATH, or its path into SELVEDGE_BINARY (${String(cause)})`) })
    child.on('close', (code) => { this.fail(`${program} dev --test has ended with ${String(code ?? 'a signal')}: its own messages say why`) })
    child.stdin.on('error', () => undefined) // the end of the process is reported above
    child.stdout.setEncoding('utf8').on('data', (text) => {
      const lines = (this.partial + text).split('\n')
      this.partial = lines.pop()!
      for (const line of lines) this.receive(JSON.parse(line) as Line)
    })
  }

  async start(locations: string, env: Record<string, string> | undefined): Promise<Started> {
    return (await this.ask({ start: { locations, env } })).started!
  }

  /** release ends the planet, and keeps the process for the next test. */
  async release(): Promise<void> {
    this.onRequest = undefined
    await this.ask({ stop: true })
    idle.add(this)
  }

  private async ask(command: object): Promise<Line> {
    if (this.failure) throw this.failure
    const handles = [this.child, this.child.stdin, this.child.stdout]
    for (const handle of handles) handle.ref()
    try {
      const line = await new Promise<Line>((resolve, reject) => {
        this.waiting = { resolve, reject }
        this.send(command)
      })
      if (line.error) throw new Error(line.error)
      return line
    } finally {
      for (const handle of handles) handle.unref()
    }
  }

  private send(command: object): void {
    this.child.stdin.write(`${JSON.stringify(command)}\n`)
  }

  private receive(line: Line): void {
    const { request } = line
    if (request) void this.onRequest?.(request).then((answer) => { this.send({ answer: { ...answer, id: request.id } }) })
    else this.waiting?.resolve(line)
  }

  private fail(message: string): void {
    this.failure ??= new Error(message)
    idle.delete(this)
    this.waiting?.reject(this.failure)
  }
}
