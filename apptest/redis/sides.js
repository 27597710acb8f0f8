// Two locations of edition 2 that a test can cut from each other.

import { execFile } from "node:child_process";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";
import { binary, run } from "../planet.js";

// runOnTwoSides runs the tests in their order. Each gets a database of its own at both locations, and a function for the cut.
export function runOnTwoSides(name, tests) {
  return run(name, async ({ port, apiKey }) => {
    const link = (...args) => promisify(execFile)(binary, ["link", ...args, "--url", `http://127.0.0.1:${port}`, "--api-key", apiKey]);
    const cutFor = async (ms, duringCut = () => {}) => {
      await link("cut", "lon");
      await Promise.all([duringCut(), setTimeout(ms)]).finally(() => link("heal", "--all"));
    };
    for (const [db, test] of tests.entries()) {
      const sides = [0, 1].map((i) => ({ host: "127.0.0.1", port: port + i, password: apiKey, db }));
      await test({ sides, cutFor }).catch((cause) => Promise.reject(new Error(`${test.name} failed`, { cause })));
      console.log(`${name}: ${test.name} passed`);
    }
  }, ["--edition", "2", "--locations", "fra,lon", "--wan", "none"]);
}
