// The published jsc8 client follows a collection at another location, which it finds by the name that the first one gives it.
"use strict";

const assert = require("node:assert");
const { once } = require("node:events");
const tls = require("node:tls");

const jsc8 = require("jsc8");

const { run, check, until } = require("../planet");

/**
 * reachPlanet makes all TLS connections trust the planet and find api-localhost. The WebSockets of jsc8 take no options.
 * @param {Buffer} ca the certificate of the planet's authority
 */
function reachPlanet(ca) {
  const connect = tls.connect;
  tls.connect = (options) => {
    assert.strictEqual(options.host, "api-localhost");
    return connect({ ...options, ca, host: "127.0.0.1", servername: options.host });
  };
}

run("jsc8-changes", async ({ port, apiKey, ca }) => {
  reachPlanet(ca);
  /** @param {string} host */
  const open = (host) => new jsc8({ url: `https://${host}`, apiKey, fabricName: "_system", agentOptions: { keepAlive: false } });
  const here = open(`localhost:${port}`);
  const other = `localhost:${port + 1}`;
  await until(async () => (await here.getAllEdgeLocations()).some((l) => l.tags.url === other), `a location is named ${other}`);
  await here.createCollection("people", { stream: true });
  const there = open(other);
  await until(() => there.hasCollection("people"), "the collection replicates");
  const socket = await there.onCollectionChange("people", other, "follower");
  await once(socket, "open");
  const writes = {
    INSERT: () => here.insertDocument("people", { _key: "kim" }),
    UPDATE: () => here.updateDocument("people", "kim", { age: 30 }),
    DELETE: () => here.deleteDocument("people", "kim"),
  };
  for (const [op, write] of Object.entries(writes)) {
    const [[message]] = await Promise.all([once(socket, "message", { signal: AbortSignal.timeout(60_000) }), write()]);
    check(JSON.parse(message).properties, { op }, "the kind of change");
  }
  socket.terminate();
}, ["--locations", "2", "--wan", "none"]);
