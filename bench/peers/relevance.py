#!/usr/bin/env python3
"""Measures the ranking and the cost of `search:` on a test collection in the format of SMART, such as Cranfield or CISI.

It starts two servers: PROGRAM with edition 2, and BASELINE with edition 1. SQLite's FTS5 ranks the same texts. Linux only.
"""
import argparse
import collections
import contextlib
import http.client
import json
import math
import os
import re
import sqlite3
import statistics
import subprocess
import tempfile
import time

KEY = "demo.root.secret"
QUERY = "FOR d IN texts SEARCH MATCHES_TEXT(d, @text) SORT BM25(d) DESC LIMIT 10 RETURN d.n"
TITLE_WEIGHT = 3


def records(path):
    """Returns each record as its fields by their letters, with its number under I."""
    with open(path, errors="replace") as file:
        texts = re.split(r"(?m)^\.I ", file.read())[1:]
    found = []
    for text in texts:
        parts = re.split(r"(?m)^\.([A-Z]) *\n", text)
        record = collections.defaultdict(str, I=int(parts[0]))
        for letter, field in zip(parts[1::2], parts[2::2]):
            record[letter] = " ".join([*record[letter].split(), *field.split()])
        found.append(record)
    return found


def judged_questions(queries, judgments):
    """Returns (text, relevant documents). Judgments count the questions from 1, and a negative grade is not relevant."""
    relevant = collections.defaultdict(set)
    with open(judgments) as file:
        for words in map(str.split, file):
            if words and int(words[2]) >= 0:
                relevant[int(words[0])].add(int(words[1]))
    return [(q["W"], relevant[i]) for i, q in enumerate(records(queries), 1) if relevant[i]]


def report_ranking(name, questions, search):
    """Prints the mean nDCG@10, with a gain of 1 for each relevant document."""
    total = empty = 0
    for text, relevant in questions:
        hits = search(text)
        best = sum(1 / math.log2(rank + 2) for rank in range(min(10, len(relevant))))
        total += sum(1 / math.log2(rank + 2) for rank, n in enumerate(hits) if n in relevant) / best
        empty += not hits
    print(f"{name}: nDCG@10 {total / len(questions):.3f}; no hit for {empty} of {len(questions)}", flush=True)


def fts5(documents, tokenizer):
    db = sqlite3.connect(":memory:")
    db.execute(f"CREATE VIRTUAL TABLE t USING fts5(title, body, tokenize='{tokenizer}')")
    db.executemany("INSERT INTO t(rowid, title, body) VALUES (:n, :title, :body)", documents)
    statement = f"SELECT rowid FROM t WHERE t MATCH ? ORDER BY bm25(t, {TITLE_WEIGHT}, 1) LIMIT 10"
    return lambda text: [n for n, in db.execute(statement, [" OR ".join(f'"{word}"' for word in re.findall(r"\w+", text))])]


class Server:
    def __init__(self, stack, program, edition, port):
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        flags = ["--edition", str(edition)] if edition > 1 else []  # 0.4.0 has no editions
        self.process = subprocess.Popen([os.path.abspath(program), "dev", "--locations", "fra", "--port", str(port), "--api-key", KEY, *flags],
                                        cwd=folder, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        stack.callback(self.process.wait)
        stack.callback(self.process.terminate)
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=300)
        definition = {"collections": {"texts": {"search": [f"title^{TITLE_WEIGHT}", "body"]}}, **({"edition": edition} if flags else {})}
        for attempts_left in reversed(range(120)):
            try:
                self.post("/application/apply", {"definition": definition})
                return
            except (OSError, RuntimeError):
                if not attempts_left or self.process.poll() is not None:
                    raise
                self.connection.close()
                time.sleep(1)

    def post(self, path, body):
        self.connection.request("POST", "/_fabric/_system/_api" + path, json.dumps(body), {"Authorization": "apikey " + KEY})
        reply = self.connection.getresponse()
        text = reply.read()
        if reply.status >= 300:
            raise RuntimeError(f"{path}: {reply.status} {text[:300]}")
        return json.loads(text)

    def search(self, text):
        return self.post("/cursor", {"query": QUERY, "bindVars": {"text": text}})["result"]

    def cpu_seconds(self):
        with open(f"/proc/{self.process.pid}/stat") as file:
            user, system = file.read().rpartition(")")[2].split()[11:13]
        return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")

    def microseconds_per_search(self, texts):
        self.connection.close()  # the server may have closed it while the other one was measured
        before = self.cpu_seconds()
        for text in texts:
            self.search(text)
        return (self.cpu_seconds() - before) / len(texts) * 1e6


def report_cost(name, texts, new, old, rounds):
    """The servers take turns. The first round warms them up."""
    pairs = [(new.microseconds_per_search(texts), old.microseconds_per_search(texts)) for _ in range(rounds + 1)][1:]
    ratios = [a / b for a, b in pairs]
    costs = [statistics.median(side) for side in zip(*pairs)]
    print(f"{name}: {statistics.median(ratios):.2f} x; {costs[0]:.0f} against {costs[1]:.0f} µs; rounds", *(f"{r:.2f}" for r in ratios), flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    for name in "program", "baseline", "documents", "queries", "judgments":
        parser.add_argument(name)
    parser.add_argument("--port", type=int, default=8400, help="of the first server; the second is 20 above")
    parser.add_argument("--rounds", type=int, default=5, help="0 measures no cost")
    parser.add_argument("--copies", type=int, default=1, help="stores each document so many times, and measures only the cost")
    args = parser.parse_args()
    documents = [{"n": r["I"], "title": r["T"], "body": r["W"]} for r in records(args.documents)]
    questions = judged_questions(args.queries, args.judgments)
    with contextlib.ExitStack() as stack:
        new, old = Server(stack, args.program, 2, args.port), Server(stack, args.baseline, 1, args.port + 20)
        for server in new, old:
            server.connection.close()
            for _ in range(args.copies):
                server.post("/document/texts?silent=true", documents)
        time.sleep(15)  # lets the indexes merge their pending entries
        if args.copies == 1:
            for name, server in ("edition 2", new), ("edition 1", old):
                server.connection.close()
                report_ranking(name, questions, server.search)
            for tokenizer in "unicode61", "porter unicode61":
                report_ranking(f"FTS5 {sqlite3.sqlite_version}, {tokenizer}", questions, fts5(documents, tokenizer))
        for length in (None, 1, 2, 3, 6) if args.rounds else ():
            texts = [" ".join(text.strip(" .?").split()[-length:]) if length else text for text, _ in questions]
            report_cost(f"the last {length} words" if length else "whole questions", texts, new, old, args.rounds)


if __name__ == "__main__":
    main()
