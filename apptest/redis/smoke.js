// Published clients of Redis, and libraries on top of them, unchanged against the real binary.

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { RedisStore } from "connect-redis";
import IORedis from "ioredis";
import { RateLimiterRedis } from "rate-limiter-flexible";
import { createClient } from "redis";
import Redlock from "redlock";
import { run, check } from "../planet.js";

async function ioredis(client) {
  check(await client.set("binary", Buffer.from([0, 255])), "OK");
  check(await client.getBuffer("binary"), Buffer.from([0, 255]));
  check(await client.multi().incr("n").hset("h", "a", "b").hgetall("h").exec(), [[null, 1], [null, 1], [null, { a: "b" }]]);
  const consumer = client.duplicate();
  const popped = consumer.blpop("jobs", 0);
  await client.rpush("jobs", "first");
  check(await popped, ["jobs", "first"]);
  await consumer.quit();
}

async function nodeRedis(client) {
  await client.zAdd("board", [{ score: 1.5, value: "ana" }, { score: 2, value: "bo" }]);
  check(await client.zRangeWithScores("board", 0, -1), [{ value: "ana", score: 1.5 }, { value: "bo", score: 2 }]);
  await client.watch("n");
  check(await client.multi().set("n", 1).incr("n").exec(), ["OK", 2]);
  check(await Promise.all([client.sAdd("s", "a"), client.sMembers("s"), client.get("none")]), [1, ["a"], null]);
}

async function sessions(client) {
  const store = new RedisStore({ client });
  const session = { cookie: { expires: new Date(Date.now() + 3600_000).toISOString() }, user: "ana" };
  await store.set("one", session);
  await store.set("two", session);
  await store.touch("one", session);
  check(await store.get("one"), session);
  await store.destroy("two");
  check(await store.all(), [{ ...session, id: "one" }]);
  await store.clear();
  check(await store.length(), 0);
}

async function rateLimits(client) {
  const limiter = new RateLimiterRedis({ storeClient: client, points: 3, duration: 3600 });
  const outcomes = await Promise.allSettled([1, 2, 3, 4, 5].map(() => limiter.consume("ana")));
  check(outcomes.map((o) => o.value?.remainingPoints ?? o.reason.message ?? "refused"), [2, 1, 0, "refused", "refused"]);
  check((await limiter.get("ana")).consumedPoints, 5);
}

async function locks(client) {
  const redlock = new Redlock([client], { retryCount: 0 });
  const lock = await redlock.acquire(["resource"], 60_000);
  check(await redlock.acquire(["resource"], 60_000).catch((error) => error.name), "ExecutionError");
  await (await lock.extend(60_000)).release();
  await (await redlock.acquire(["resource"], 60_000)).release();
  check(await client.exists("resource"), 0);
}

run("redis", async ({ port, apiKey, password, ca }) => {
  const ios = [2, 3].map((protocol) => new IORedis({ host: "127.0.0.1", port, password: apiKey, tls: { ca }, protocol, db: protocol + 6 }));
  const url = `redis://root:${encodeURIComponent(password)}@127.0.0.1:${port}`;
  const clients = await Promise.all([2, 3].map((RESP) => createClient({ url, RESP, database: RESP }).connect()));
  try {
    for (const io of ios) {
      for (const test of [ioredis, rateLimits, locks]) await test(io);
    }
    for (const client of clients) {
      await nodeRedis(client);
      await sessions(client);
    }
    const python = await promisify(execFile)(process.env.SELVEDGE_TEST_PYTHON || "python3", ["smoke.py", `redis://:${apiKey}@127.0.0.1:${port}`]);
    check(python.stdout, "passed\n");
  } finally {
    for (const io of ios) io.disconnect();
    for (const client of clients) client.destroy();
  }
});
