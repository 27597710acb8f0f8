// Libraries for Node.js, unchanged, at two locations that are cut from each other while they work.

import { once } from "node:events";
import { createServer } from "node:http";
import { setTimeout } from "node:timers/promises";
import { createAdapter, createShardedAdapter } from "@socket.io/redis-adapter";
import { createAdapter as createStreamsAdapter } from "@socket.io/redis-streams-adapter";
import Bull from "bull";
import { Queue, QueueEvents, Worker } from "bullmq";
import IORedis from "ioredis";
import Redlock from "redlock";
import { Server } from "socket.io";
import { io } from "socket.io-client";
import { check, until } from "../planet.js";
import { runOnTwoSides } from "./sides.js";

const jobs = Array.from({ length: 12 }, (_, n) => n);
const cutMs = 2000; // longer than a location takes to give up on a silent one

// checkQueue holds one job at each side until the cut has begun, so that at most one of the two can record its result during it.
// open starts a queue and a worker at each side.
async function checkQueue(cutFor, open) {
  const cut = Promise.withResolvers();
  const ran = [], completed = [], errors = [];
  const work = async (job) => {
    ran.push(job.data.n);
    await cut.promise;
  };
  const { queues, clients } = open(work, (id) => completed.push(id));
  for (const client of clients) client.on("error", (error) => errors.push(error.message));
  try {
    for (const n of jobs) await queues[n % 2].add("send", { n });
    await until(() => ran.length === 2, "each worker has a job");
    await cutFor(cutMs, cut.resolve);
    await until(() => completed.length >= jobs.length, "all jobs are completed");
    check(errors, []);
    check(ran.toSorted((a, b) => a - b), jobs);
    check(new Set(completed).size, completed.length);
  } finally {
    cut.resolve();
    await Promise.all(clients.map((client) => client.close(true)));
  }
}

function bullMQ({ sides, cutFor }) {
  return checkQueue(cutFor, (work, completed) => {
    const queues = sides.map((connection) => new Queue("mail", { connection }));
    const workers = sides.map((connection) => new Worker("mail", work, { connection }));
    const events = new QueueEvents("mail", { connection: sides[1], lastEventId: "0" }).on("completed", ({ jobId }) => completed(jobId));
    return { queues, clients: [...workers, events, ...queues] };
  });
}

function bull({ sides, cutFor }) {
  return checkQueue(cutFor, (work, completed) => {
    const queues = sides.map((redis) => new Bull("mail", { redis }).on("completed", (job) => completed(job.id)));
    for (const queue of queues) queue.process("send", work);
    return { queues, clients: queues };
  });
}

// Two contenders at each side take one lock in turns. One of them holds it when the cut begins.
async function redlock({ sides, cutFor }) {
  const clients = [...sides, ...sides].map((side) => new IORedis(side));
  const turns = [0, 0], errors = [];
  let holders = 0, mostHolders = 0, ended = false, hold = () => setTimeout(10);
  const contenders = clients.map(async (client, i) => {
    const locks = new Redlock([client], { retryCount: 0 });
    locks.on("error", (error) => error.name === "ResourceLockedError" || errors.push(error.message));
    for (; !ended; await setTimeout(10 + Math.random() * 40)) {
      const lock = await locks.acquire(["seat"], 60_000).catch(() => null);
      if (!lock) continue;
      mostHolders = Math.max(mostHolders, ++holders);
      turns[i % 2]++;
      await hold(i % 2);
      holders--;
      await lock.release().catch((error) => errors.push(error.message));
    }
  });
  const bothGetTurns = () => {
    const before = [...turns];
    return until(() => turns.every((n, side) => n > before[side] + 2), "both sides get the lock");
  };
  try {
    for (const holder of [0, 1]) {
      await bothGetTurns();
      const taken = Promise.withResolvers(), cut = Promise.withResolvers();
      hold = (side) => (side === holder ? (taken.resolve(), cut.promise.then(() => setTimeout(10))) : setTimeout(10));
      await taken.promise;
      await cutFor(cutMs, () => setTimeout(cutMs / 2).then(cut.resolve));
    }
    await bothGetTurns();
  } finally {
    ended = true;
    await Promise.all(contenders);
    for (const client of clients) client.disconnect();
  }
  check(errors, []);
  check(mostHolders, 1);
}

// startChat starts a server of socket.io at a side, and one browser's client, which notes what it hears.
async function startChat(side, adapterOf) {
  const redis = [new IORedis(side), new IORedis(side)];
  const http = createServer().listen(0, "127.0.0.1");
  const server = new Server(http, { adapter: adapterOf(...redis) });
  await once(http, "listening");
  const heard = [];
  const client = io(`http://127.0.0.1:${http.address().port}`).on("say", (text) => heard.push(text));
  await once(client, "connect");
  const close = async () => {
    client.close();
    await server.close();
    for (const connection of redis) connection.disconnect();
  };
  return { server, heard, close };
}

// All three adapters of socket.io share one cut. Channels may drop what is said during it, and a stream may not.
async function socketIO({ sides, cutFor }) {
  const adapters = {
    channels: createAdapter,
    shardedChannels: createShardedAdapter,
    stream: (client) => createStreamsAdapter(client, { channelPrefix: "stream" }), // by default it shares its channels with the first
  };
  const chats = [];
  const sayEverywhere = (when) => chats.forEach(({ ends }) => ends.forEach(({ server }, side) => server.emit("say", `${when} ${side}`)));
  const allHear = (among, when) => until(
    () => among.every(({ ends }) => ends.every(({ heard }) => heard.includes(`${when} 0`) && heard.includes(`${when} 1`))), `all hear what was said ${when}`);
  const allSeeBoth = async () => {
    for (const { name, ends } of chats) {
      for (const { server } of ends) await until(async () => (await server.fetchSockets().catch(() => [])).length === 2, `${name} lists both clients`);
    }
  };
  try {
    for (const [name, adapterOf] of Object.entries(adapters)) chats.push({ name, ends: await Promise.all(sides.map((side) => startChat(side, adapterOf))) });
    await allSeeBoth();
    sayEverywhere("before");
    await allHear(chats, "before");
    await cutFor(cutMs, () => sayEverywhere("during"));
    await allSeeBoth();
    sayEverywhere("after");
    await allHear(chats, "after");
    await allHear(chats.filter(({ name }) => name === "stream"), "during");
    for (const { name, ends } of chats) {
      for (const [side, { heard }] of ends.entries()) {
        check(heard.includes(`during ${side}`), true, `${name}: a client hears its own server during the cut`);
        check(new Set(heard).size, heard.length, `${name}: nothing is heard twice in ${heard}`);
      }
    }
  } finally {
    await Promise.all(chats.flatMap(({ ends }) => ends.map(({ close }) => close())));
  }
}

runOnTwoSides("cut", [bullMQ, bull, redlock, socketIO]);
