// Ports for all tests in JavaScript. Those below 20,000 belong to the tests in Go (internal/testport).

import net from 'node:net'

// freePorts gives a port with n free ones from it on, of a block of 40 whose first port, which nobody is given, is
// listened on as long as this process lives: files that run at the same time never get the same ones. For 40 ports or
// more there are larger blocks behind the small ones. All lie below the ports that are given out to callers.
export async function freePorts(n) {
  const [base, size, blocks] = n < 40 ? [20_000, 40, 270] : [30_800, 320, 6]
  for (let block = 0; block < blocks; block++) {
    const first = base + ((process.pid + block) % blocks) * size
    const guard = await listening(first)
    if (!guard) continue
    const free = await Promise.all(Array.from({ length: n }, async (_, i) => close(await listening(first + 1 + i))))
    if (free.every(Boolean)) return first + 1
    await close(guard)
  }
  throw new Error(`no ${n} free ports in a row`)
}

// listening gives a server on the port, or null when another has it.
function listening(port) {
  return new Promise((resolve) => {
    const server = net.createServer().unref()
    server.on('error', () => resolve(null))
    server.listen(port, '127.0.0.1', () => resolve(server))
  })
}

// close tells whether there was anything to close.
function close(server) {
  return new Promise((resolve) => (server ? server.close(() => resolve(true)) : resolve(false)))
}
