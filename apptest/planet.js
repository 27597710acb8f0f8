// A planet of the real binary for the tests in JavaScript, and what they
// count. Needs ../bin/selvedge (make) or $SELVEDGE_BINARY.
"use strict";

const assert = require("node:assert");
const { spawn } = require("node:child_process");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const readline = require("node:readline");

const binary = process.env.SELVEDGE_BINARY || path.join(__dirname, "..", "bin", "selvedge");
const apiKey = "demo.root.secret";
const password = "known to the test";

// start resolves when the planet serves.
function start(folder, port, places) {
  const args = ["dev", "--port", String(port), "--api-key", apiKey, "--root-password", password, "--data", folder, ...places];
  const planet = spawn(binary, args, { stdio: ["ignore", "pipe", "inherit"] });
  return new Promise((resolve, reject) => {
    planet.on("error", reject);
    planet.on("exit", (code) => reject(new Error(`selvedge ended with ${code}`)));
    readline.createInterface({ input: planet.stdout }).on("line", (line) => {
      if (line === "ready") resolve(planet);
    });
  });
}

// run gives the test a planet, of one location unless places say otherwise, and ends it afterwards.
async function run(name, test, places = ["--locations", "1", "--wan", "none"]) {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), `selvedge-${name}-`));
  const { freePorts } = await import("./console/ports.mjs");
  const port = await freePorts(2);
  let planet;
  try {
    planet = await start(folder, port, places);
    planet.removeAllListeners("exit");
    await test({ port, apiKey, password, ca: fs.readFileSync(path.join(folder, "dev-ca.pem")) });
    console.log(`${name}: ${checks} checks passed`);
  } catch (error) {
    console.error(error);
    process.exitCode = 1;
  } finally {
    if (planet && planet.exitCode === null) {
      const gone = new Promise((resolve) => planet.once("exit", resolve));
      planet.kill("SIGTERM");
      await gone;
    }
    fs.rmSync(folder, { recursive: true, force: true });
  }
}

let checks = 0;

function check(got, want, what) {
  assert.deepStrictEqual(got, want, ...(what ? [what] : [])); // Node.js refuses an undefined message, and then hides the difference
  checks++;
}

// fails wants an error with this number, and this status if one is given.
async function fails(promise, number, status) {
  const missed = new Error(); // remembers who asked
  const failure = await promise.then(() => new Error("no error"), (error) => error);
  if (failure.errorNum === number && (!status || failure.code === status)) {
    checks++;
    return;
  }
  missed.message = `wanted error ${number}, got ${failure.code} ${failure.errorNum}: ${failure.message}`;
  throw missed;
}

// until asks again until the answer is not false, for about a minute.
async function until(ask, what) {
  for (let i = 0; i < 3000; i++) {
    const answer = await ask();
    if (answer) return answer;
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  throw new Error(`still not: ${what}`);
}

module.exports = { binary, run, check, fails, until };
