// BullMQ, unchanged, with workers at two locations that are cut from each other while jobs run.

import { execFile } from "node:child_process";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";
import { Queue, QueueEvents, Worker } from "bullmq";
import { binary, run, check, until } from "../planet.js";

const jobs = Array.from({ length: 12 }, (_, n) => n);
const cutMs = 2000; // longer than a location takes to give up on a silent one

run("queues", async ({ port, apiKey }) => {
  const link = (...args) => promisify(execFile)(binary, ["link", ...args, "--url", `http://127.0.0.1:${port}`, "--api-key", apiKey]);
  const places = [0, 1].map((i) => ({ connection: { host: "127.0.0.1", port: port + i, password: apiKey } }));
  const cut = Promise.withResolvers();
  const ran = [], completed = [], errors = [];
  const work = async (job) => {
    ran.push(job.data);
    await cut.promise;
  };
  const queues = places.map((place) => new Queue("mail", place));
  const workers = places.map((place) => new Worker("mail", work, place));
  const events = new QueueEvents("mail", { ...places[1], lastEventId: "0" }).on("completed", ({ jobId }) => completed.push(jobId));
  const clients = [...workers, events, ...queues];
  for (const client of clients) client.on("error", (error) => errors.push(error.message));
  try {
    for (const n of jobs) await queues[n % 2].add("send", n);
    await until(() => ran.length === workers.length, "each worker has a job");
    await link("cut", "lon");
    cut.resolve(); // at most one of the two can record its result during the cut
    await setTimeout(cutMs);
    await link("heal", "--all");
    await until(() => completed.length >= jobs.length, "all jobs are completed");
    check(errors, []);
    check(ran.toSorted((a, b) => a - b), jobs);
    check(new Set(completed).size, completed.length);
  } finally {
    cut.resolve();
    await Promise.all(clients.map((client) => client.close(true)));
  }
}, ["--edition", "2", "--locations", "fra,lon", "--wan", "none"]);
