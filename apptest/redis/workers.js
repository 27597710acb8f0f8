// Job queues in Python and Ruby, unchanged, with a worker process at each of two locations that are cut from each other while jobs run.

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";
import { check, until } from "../planet.js";
import { runOnTwoSides } from "./sides.js";

const python = process.env.SELVEDGE_TEST_PYTHON || "python3";
const cutMs = 8000; // longer than these libraries wait for most replies
const range = (from, to) => Array.from({ length: to - from }, (_, i) => from + i);

// checkWorkers holds one job at each side until the cut has begun. Afterwards both workers must still take jobs.
async function checkWorkers({ sides, cutFor }, worker, enqueue) {
  const ran = [], output = [];
  let gate;
  const reports = createServer((request, response) => {
    const [, side, number] = request.url.split("/").map(Number);
    ran.push({ side, number });
    gate.promise.then(() => response.end());
  }).listen(0, "127.0.0.1");
  await once(reports, "listening");
  const options = sides.map(({ host, port, password, db }, side) => ({
    cwd: join(import.meta.dirname, "jobs"),
    env: {
      ...process.env, PYTHONDONTWRITEBYTECODE: "1", no_proxy: "127.0.0.1",
      REDIS_URL: `redis://:${password}@${host}:${port}/${db}`, REPORT_URL: `http://127.0.0.1:${reports.address().port}/${side}`,
    },
  }));
  const workers = options.map((o, side) => spawn(worker[0], worker.slice(1).map((word) => word.replace("SIDE", side).replace("URL", o.env.REDIS_URL)), { ...o, detached: true }));
  for (const { stdout, stderr } of workers) for (const stream of [stdout, stderr]) stream.on("data", (data) => output.push(data));
  const holdOneJobAtEachSide = async (numbers) => {
    gate = Promise.withResolvers();
    for (const [side, o] of options.entries()) await promisify(execFile)(enqueue[0], [...enqueue.slice(1), ...numbers.filter((n) => n % 2 === side).map(String)], o);
    await until(() => new Set(ran.filter(({ number }) => numbers.includes(number)).map(({ side }) => side)).size === 2, "each worker has a job");
  };
  try {
    await Promise.all(workers.map((process) => once(process, "spawn")));
    await holdOneJobAtEachSide(range(0, 30));
    await cutFor(cutMs, gate.resolve);
    await until(() => new Set(ran.map(({ number }) => number)).size === 30, "all jobs have run");
    await holdOneJobAtEachSide(range(30, 50));
    gate.resolve();
    await until(() => new Set(ran.map(({ number }) => number)).size === 50, "all later jobs have run");
    await setTimeout(cutMs); // for a job that a library would run again
    check(ran.map(({ number }) => number).toSorted((a, b) => a - b), range(0, 50));
    check(workers.map(({ exitCode }) => exitCode), [null, null]);
  } catch (error) {
    console.error(Buffer.concat(output).toString());
    throw error;
  } finally {
    for (const { pid, exitCode } of workers) if (pid && exitCode === null) process.kill(-pid, "SIGKILL"); // with the children that run jobs
    reports.close().closeAllConnections();
  }
}

const celery = (planet) => checkWorkers(planet, [python, "-m", "celery", "--app", "celery_jobs", "worker", "--concurrency", "1", "--hostname", "sideSIDE"], [python, "celery_jobs.py"]);
const rq = (planet) => checkWorkers(planet, [python, "-m", "rq.cli", "worker", "--url", "URL"], [python, "rq_jobs.py"]);
const sidekiq = (planet) => checkWorkers(planet, ["sidekiq", "--require", "./sidekiq_jobs.rb", "--concurrency", "1"], ["ruby", "sidekiq_jobs.rb"]);

const wanted = process.argv.slice(2);
runOnTwoSides("workers", [celery, rq, sidekiq].filter(({ name }) => wanted.length === 0 || wanted.includes(name)));
