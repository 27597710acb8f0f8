// Runs the program of docs/clients/clients.md that carries sessions with arangojs, between two locations. What one
// writes takes so long to the other that a program without a session does not find it there.
"use strict";

const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");

const { run, check } = require("../planet");

const page = fs.readFileSync(path.join(__dirname, "../../docs/clients/clients.md"), "utf8");
const [, program, output] = /```js arangojs\n(.*?)```.*?```text\n(.*?)```/s.exec(page);

run("the recipe for arangojs", async ({ port, apiKey, password }) => {
  const slow = { method: "PUT", headers: { Authorization: `apikey ${apiKey}` }, body: JSON.stringify({ oneWayMs: 1500 }) };
  check((await fetch(`http://127.0.0.1:${port}/_api/mesh/links/fra/syd`, slow)).status, 200, "a slow link");
  const text = program.replaceAll(/:840(\d)/g, (_, n) => `:${port + Number(n)}`).replace("'docs'", `'${password}'`);
  const node = (source) => execFileSync(process.execPath, ["--input-type=module", "-e", source], { cwd: __dirname, encoding: "utf8", timeout: 60_000 });
  check(node(text), output, "what the page shows");
}, ["--locations", "fra,syd", "--wan", "none"]);
